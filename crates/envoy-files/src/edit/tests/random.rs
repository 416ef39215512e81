//! Tests the YAML and JSON editor with sequences of random edits to documents in many styles.

use fastrand::Rng;
use serde_json::{Value, json};

use super::try_edit;
use crate::edit::{Change, path_of_name};
use crate::yaml::Yaml;

const BLOCK: &str = r#"# head
---
base: &base
  timeout: &time 5s # seconds
  empty:
  'quoted.name': "é"
list:
# about the first
- name: a
  <<: *base
  wait: *time
-   - 1
    - []
-
- &item
  tagged: !!str 12
- *item

script: |
  # no comment
  text

folded: >-
  one
  two
flow: { a: [1, {b: }, c: 2], d: *base, e, }
tall: [
    x, # ex
    { y: 1,
      z: 2 }
  ]
plain: two
  lines
last: 1"#;

fn documents() -> Vec<String> {
    let value = Yaml::read(BLOCK).unwrap().value;
    let windows = format!("{BLOCK}\n").replace('\n', "\r\n");
    vec![BLOCK.to_owned(), windows, value.to_string(), format!("{value:#}\n")]
}

fn random_value(rng: &mut Rng, depth: u8) -> Value {
    let strings =
        ["a", "", "no", "1.0", "0x1f", "a: b # c", "{\n  1\n}\n", "a\n\nb", " \t\u{85}'\""];
    match rng.u8(..if depth == 0 { 3 } else { 5 }) {
        0 => json!(strings[rng.usize(..strings.len())]),
        1 => json!(rng.i8(..)),
        2 => json!(rng.bool().then_some(true)),
        3 => (0..rng.u8(..3)).map(|_| random_value(rng, depth - 1)).collect(),
        _ => (0..rng.u8(..3)).map(|n| (format!("k{n}"), random_value(rng, depth - 1))).collect(),
    }
}

/// Changes `value` at or below `path`, without the editor, and returns what it did.
fn random_change(rng: &mut Rng, path: &str, value: &mut Value) -> Change {
    let new = random_value(rng, 2);
    let choice = rng.u8(..7);
    if let Some(items) = value.as_array_mut().filter(|_| choice > 0) {
        let index = rng.usize(..=items.len());
        if index == items.len() || choice == 1 {
            items.insert(index, new.clone());
            return Change::insert(path, index, new).with_comment("new");
        }
        if choice == 2 {
            items.remove(index);
            return Change::remove(format!("{path}[{index}]"));
        }
        return random_change(rng, &format!("{path}[{index}]"), &mut items[index]);
    }
    if let Some(fields) = value.as_object_mut().filter(|_| choice > 0 || path.is_empty()) {
        let name = fields.keys().nth(rng.usize(..=fields.len())).cloned();
        let name = name.unwrap_or_else(|| format!("new.{}", rng.u8(..)));
        let path = path_of_name(path, &name);
        if choice == 2 {
            fields.remove(&name);
            return Change::remove(path);
        }
        return random_change(rng, &path, fields.entry(name).or_insert(Value::Null));
    }
    *value = new.clone();
    Change::set(path, new)
}

#[test]
fn random_changes_give_the_expected_value_in_the_same_format() {
    for seed in 0..40 {
        let mut rng = Rng::with_seed(seed);
        for original in documents() {
            let mut text = original.clone();
            let mut expected = Yaml::read(&text).unwrap().value;
            for _ in 0..3 {
                let mut changes = vec![random_change(&mut rng, "", &mut expected)];
                if rng.bool() {
                    // Many differences at once.
                    for _ in 0..12 {
                        random_change(&mut rng, "", &mut expected);
                    }
                    changes = vec![Change::set("", expected.clone())];
                }
                let edited = try_edit(&text, &changes);
                let context = format!("seed {seed}: {changes:?} in\n{text}\ngave {edited:?}");
                text = edited.expect(&context);
                assert_eq!(Yaml::read(&text).unwrap().value, expected, "{context}");
                assert_eq!(try_edit(&text, &[Change::set("", expected.clone())]).unwrap(), text);
                if original.starts_with('{') {
                    assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), expected);
                } else {
                    assert!(text.starts_with("# head"), "{context}");
                }
                if original.contains('\r') {
                    assert!(!text.replace("\r\n", "").contains(['\r', '\n']), "{context}");
                }
            }
        }
    }
}
