//! The metrics of the background tasks.

use super::families::{
    Family, TASK_FAILING, TASK_FAILURES, TASK_LAST_ERROR, TASK_LAST_SUCCESS, TASK_RUNS,
};
use super::text::Text;
use crate::serve::background::{ErrorKind, TaskStatus};

pub(super) fn write(text: &mut Text, tasks: &[TaskStatus]) {
    write_family(text, tasks, &TASK_RUNS, |task| task.runs);
    write_family(text, tasks, &TASK_FAILURES, |task| task.failures);
    write_family(text, tasks, &TASK_FAILING, |task| task.is_failing.into());
    write_family(text, tasks, &TASK_LAST_SUCCESS, |task| task.last_success_s);

    text.family(&TASK_LAST_ERROR);
    for task in tasks {
        let kind = task.last_error.map_or("none", ErrorKind::name);
        text.sample(&TASK_LAST_ERROR, &[("task", task.name), ("kind", kind)], 1);
    }
}

fn write_family(
    text: &mut Text,
    tasks: &[TaskStatus],
    family: &Family,
    value_of: fn(&TaskStatus) -> u64,
) {
    text.family(family);
    for task in tasks {
        text.sample(family, &[("task", task.name)], value_of(task));
    }
}
