//! Tests the YAML and JSON editor with handwritten examples. `random` tries their combinations.

mod random;

use serde_json::json;

use super::*;

fn try_edit(text: &str, changes: &[Change]) -> Result<String, InputError> {
    apply(&Document { name: "envoy.yaml".to_owned(), text: text.to_owned() }, changes)
}

#[track_caller]
fn assert_edit(text: &str, changes: &[Change], expected: &str) {
    assert_eq!(try_edit(text, changes).unwrap(), expected);
    let windows = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    if text.contains('\n') {
        assert_eq!(try_edit(&windows(text), changes).unwrap(), windows(expected));
    }
}

#[test]
fn a_new_item_leaves_comments_with_their_items() {
    let filter = json!({ "disabled": false, "name": "latchkey" });
    assert_edit(
        "---\nfilters:\n  # Who\n  - name: jwt # first\n    # off: true\n\n  # Last\n  - name: router\n",
        &[
            Change::insert("filters", 1, filter).with_comment("Latchkey"),
            Change::insert("filters", 0, json!("cors")),
        ],
        "---\nfilters:\n  - cors\n  # Who\n  - name: jwt # first\n    # off: true\n  # Latchkey\n  \
         - name: latchkey\n    disabled: false\n\n  # Last\n  - name: router\n",
    );
}

#[test]
fn indexes_count_the_items_before_any_change() {
    let changes = [
        Change::insert("l", 0, json!("x")),
        Change::insert("l", 0, json!("z")),
        Change::remove("l[0]"),
        Change::set("l[1]", "B"),
        Change::append("l", json!("end")),
    ];
    assert_edit("l:\n- a\n- b\n", &changes, "l:\n- x\n- z\n- B\n- end\n");
    assert_edit("l: [a, b]\n", &changes, "l: [x, z, B, end]\n");
}

#[test]
fn new_parents_follow_the_indentation_and_add_no_final_newline() {
    assert_edit(
        "a:\n    l:\n        - 1",
        &[Change::append("a.b.c", json!("on"))],
        "a:\n    l:\n        - 1\n    b:\n        c:\n            - \"on\"",
    );
}

#[test]
fn empty_values_are_filled_and_keep_their_comments() {
    assert_edit(
        "a: [] # none\nb: # later\nc: ~\nd: {}\n",
        &[
            Change::append("a", json!(1)),
            Change::set("b.x", 1),
            Change::append("c", json!(1)),
            Change::set("d.x", 1),
        ],
        "a: # none\n- 1\nb: # later\n  x: 1\nc:\n- 1\nd:\n  x: 1\n",
    );
}

#[test]
fn a_changed_string_keeps_its_quotes() {
    assert_edit(
        "a: '1s'  # one\nb: \"1s\"\nc: 1s\n",
        &[Change::set("a", "it's"), Change::set("b", "2s"), Change::set("c", "2s")],
        "a: 'it''s'  # one\nb: \"2s\"\nc: 2s\n",
    );
}

#[test]
fn a_string_of_several_lines_is_a_block() {
    assert_edit(
        "a: |\n  old\n\n# Next\nb: 1\n",
        &[Change::set("a", "{\n  \"x\": 1\n}\n"), Change::set("c", "1\n2")],
        "a: |\n  {\n    \"x\": 1\n  }\n\n# Next\nb: 1\nc: |-\n  1\n  2\n",
    );
}

#[test]
fn a_string_keeps_the_empty_lines_that_belong_to_it() {
    assert_edit("a: |+\n  text\n\n", &[Change::set("b", 1)], "a: |+\n  text\n\nb: 1\n");
}

#[test]
fn unusual_line_ends_stay_or_are_named() {
    let changes = [Change::set("b.d", 1)];
    let mixed = try_edit("a: 1\r\nb:\n  c: 1\nz: 1\r\n", &changes).unwrap();
    assert_eq!(mixed, "a: 1\r\nb:\n  c: 1\n  d: 1\nz: 1\r\n");
    assert!(try_edit("a: 1\rb:\r", &changes).unwrap_err().reason.contains("CR alone"));
}

#[test]
fn json_stays_json() {
    let changes = [Change::append("a", json!({ "b": "x\ny" })), Change::remove("z")];
    assert_edit(r#"{"a":[1],"z":2}"#, &changes, r#"{"a":[1,{"b":"x\ny"}]}"#);
    assert_edit(
        "{\n\t\"a\": [],\n\t\"z\": 2\n}\n",
        &changes,
        "{\n\t\"a\": [\n\t\t{\n\t\t\t\"b\": \"x\\ny\"\n\t\t}\n\t]\n}\n",
    );
}

#[test]
fn braces_stay_braces() {
    assert_edit(
        "r: { a: 1, b: 2 } # c\nl: [\n  a, # first\n  b # second\n]\n",
        &[Change::remove("r.a"), Change::set("r.c.d", "5s"), Change::append("l", json!("c"))],
        "r: { b: 2, c: { d: 5s } } # c\nl: [\n  a, # first\n  b, # second\n  c\n]\n",
    );
}

#[test]
fn paths_find_camel_case_and_names_with_dots() {
    assert_edit(
        "perFilter:\n  envoy.cors:\n    a: 1\n",
        &[
            Change::set("per_filter.envoy.cors.a", 2),
            Change::set(path_of_name("per_filter", "envoy.jwt") + ".b", 3),
        ],
        "perFilter:\n  envoy.cors:\n    a: 2\n  envoy.jwt:\n    b: 3\n",
    );
}

#[test]
fn removing_takes_our_comment_and_leaves_the_users() {
    assert_edit(
        "l:\n- a: 1\n  b: 2\n# Mine\n- x\n# Latchkey: ours\n- z\nm:\n  only: 1\n",
        &["l[0].a", "l[1]", "l[2]", "m.only", "missing.field"].map(Change::remove),
        "l:\n- b: 2\n# Mine\nm: {}\n",
    );
}

#[test]
fn setting_a_whole_value_rewrites_only_what_differs() {
    assert_edit(
        "l:\n- {p: 'a'} # A\n- p: b # B\n  t: 1s\n",
        &[Change::set("l", json!([{ "p": "new" }, { "p": "a" }, { "p": "b", "t": "2s" }]))],
        "l:\n- p: new\n- {p: 'a'} # A\n- p: b # B\n  t: 2s\n",
    );
}

#[test]
fn an_alias_stays_only_if_it_changes_like_its_anchor() {
    let text = "a: &it\n  t: 1\nb: *it\n";
    let [anchor, alias] = ["a.t", "b.t"].map(|path| Change::set(path, 2));
    assert_edit(text, &[anchor.clone(), alias.clone()], "a: &it\n  t: 2\nb: *it\n");
    assert_edit(text, &[anchor], "a: &it\n  t: 2\nb:\n  t: 1\n");
    assert_edit(text, &[alias], "a: &it\n  t: 1\nb:\n  t: 2\n");
    assert_edit(text, &[Change::remove("a")], "b:\n  t: 1\n");
}

#[test]
fn merged_fields_change_only_where_they_are_named() {
    let text = "a: &it { t: 1, u: 1 }\nb:\n  <<: *it\n";
    assert_edit(text, &[Change::set("b.t", 2)], "a: &it { t: 1, u: 1 }\nb:\n  <<: *it\n  t: 2\n");
    assert_edit(text, &[Change::set("a.t", 2)], "a: &it { t: 2, u: 1 }\nb:\n  <<: *it\n  t: 1\n");
    assert_edit(text, &[Change::remove("b.t")], "a: &it { t: 1, u: 1 }\nb:\n  u: 1\n");
}

#[test]
fn a_path_that_does_not_fit_is_refused_with_its_line() {
    let error = try_edit("a: 1\nb: text\n", &[Change::append("b", json!(1))]).unwrap_err();
    assert_eq!(error.to_string(), "envoy.yaml:2: b: expected a list");
}

#[test]
fn an_edit_that_would_change_another_value_is_refused_with_its_line() {
    // Without `b`, the comment would become a line of the string.
    let text = "z: 1\na: |\n  text\nb: 1\n  # comment\n";
    let error = try_edit(text, &[Change::set("z", 2), Change::remove("b")]).unwrap_err();
    assert_eq!((error.path.as_str(), error.line), ("b", Some(4)));
}
