//! What pages say about groups of stuck keys.

use latchkey_api::keys::stuck_groups::StuckGroup;

/// The rule and the namespace of `group`, as far as they tell it from others among `all`.
#[must_use]
pub fn origin(group: &StuckGroup, all: &[StuckGroup]) -> Option<String> {
    let has_other_rules = all.iter().any(|other| other.rule != group.rule);
    let has_other_namespaces = all.iter().any(|other| other.namespace != group.namespace);

    match (has_other_rules, has_other_namespaces) {
        (true, true) => Some(format!("Rule {}, namespace {}", group.rule, group.namespace)),
        (true, false) => Some(format!("Rule {}", group.rule)),
        (false, true) => Some(format!("Namespace {}", group.namespace)),
        (false, false) => None,
    }
}

/// Puts `groups` into the order of those that are `shown`, unless one of them is new. Otherwise two
/// growing incidents would swap their buttons under the pointer.
pub fn keep_order(groups: &mut [StuckGroup], shown: &[StuckGroup]) {
    let place = |group: &StuckGroup| shown.iter().position(|earlier| group.continues(earlier));
    if groups.iter().all(|group| place(group).is_some()) {
        groups.sort_by_cached_key(place);
    }
}

#[cfg(test)]
mod tests {
    use latchkey_api::keys::stuck_groups::stuck_groups;
    use latchkey_api::keys::{KeyState, KeySummary};

    use super::*;
    use crate::logic::gateways::tests::key;

    #[test]
    fn a_group_keeps_its_row_when_it_outgrows_another() {
        let of_rule = |rule: &str| KeySummary { rule: rule.to_owned(), ..key("a", KeyState::Held) };
        let [first, second, new] = ["first", "second", "new"].map(of_rule);
        let shown = stuck_groups([&first, &first, &second]);
        let top_rule = |keys: &[&KeySummary]| {
            let mut groups = stuck_groups(keys.iter().copied());
            keep_order(&mut groups, &shown);
            groups[0].rule.clone()
        };

        assert_eq!(top_rule(&[&first, &second, &second]), "first");
        assert_eq!(top_rule(&[&first, &second, &new, &new]), "new");
    }

    #[test]
    fn a_rule_or_a_namespace_is_only_named_if_groups_differ_in_it() {
        let first_origin = |other: KeySummary| {
            let first = KeySummary { namespace: "eu".to_owned(), ..key("a", KeyState::Held) };
            let groups = stuck_groups([&first, &first, &other]);
            origin(&groups[0], &groups)
        };
        let alike = KeySummary { namespace: "eu".to_owned(), ..key("b", KeyState::Held) };

        assert_eq!(first_origin(KeySummary { earlier_unknown: true, ..alike.clone() }), None);
        let other_rule = KeySummary { rule: "refunds".to_owned(), ..alike.clone() };
        assert_eq!(first_origin(other_rule).as_deref(), Some("Rule payments"));
        let other_namespace = KeySummary { namespace: "us".to_owned(), ..alike };
        assert_eq!(first_origin(other_namespace).as_deref(), Some("Namespace eu"));
    }
}
