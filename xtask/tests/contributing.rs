//! The pages for contributors work: their commands run in a tier of CI, and their example is a real test.

const PAGES: [&str; 3] = [
    include_str!("../../CONTRIBUTING.md"),
    include_str!("../README.md"),
    include_str!("../site/README.md"),
];
const ABOUT_TESTS: &str = include_str!("../../tests/README.md");
const SCRIPTS: [&str; 2] = [include_str!("../../.ci/run"), include_str!("../../.ci/release")];

/// It waits for Ctrl-C, so `tests/tests/manual/first_screen.rs` runs it.
const DEMO: [&str; 3] = ["cargo", "xtask", "demo"];

/// The words of a command, from its program on.
fn words(line: &str) -> Vec<&str> {
    let code = line.split('#').next().unwrap();
    let words = code.split([' ', '(', ')', ';']).filter(|word| !word.is_empty());
    words.skip_while(|word| !["cargo", "python3"].contains(word)).collect()
}

/// A word in capitals, such as `NAME`, stands for any word.
fn is_a_step(command: &[&str]) -> bool {
    let fits = |(named, run): (&&str, &&str)| {
        named == run || named.chars().all(|letter| letter.is_ascii_uppercase())
    };
    let lines = SCRIPTS.iter().flat_map(|script| script.lines());
    let mut steps =
        lines.filter_map(|line| Some(words(line.split('#').next()?.split_once(" step ")?.1)));
    steps.any(|step| step.len() == command.len() && command.iter().zip(&step).all(fits))
}

#[test]
fn each_command_for_contributors_runs_in_a_tier() {
    let (guide, _index) = ABOUT_TESTS.split_once("## Which test shows what").unwrap();
    let pages = PAGES.into_iter().chain([guide]);
    let code = pages.flat_map(|page| page.split('`').skip(1).step_by(2)).flat_map(str::lines);
    let mut commands: Vec<_> = code.map(words).filter(|command| !command.is_empty()).collect();
    assert!(commands.contains(&words("cargo xtask check")), "{commands:?}");
    commands.retain(|command| *command != DEMO && !is_a_step(command));
    assert!(commands.is_empty(), "add these to `commands` in .ci/release: {commands:?}");
}

#[test]
fn a_command_with_another_flag_does_not_count() {
    assert!(is_a_step(&words("cargo xtask record VERSION")));
    assert!(!is_a_step(&words("cargo xtask check --quick")));
    assert!(!is_a_step(&words("cargo xtask record")));
}

#[test]
fn the_example_of_a_test_is_a_real_test() {
    let (_, rest) = ABOUT_TESTS.split_once("```rust\n").unwrap();
    let (example, _) = rest.split_once("```").unwrap();
    let source = include_str!("../../tests/tests/gateway/failures/reported_faults.rs");
    assert!(source.contains(example), "copy the test into tests/README.md again");
}
