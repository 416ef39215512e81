//! The lanes share the tests that the everyday suite leaves out, so that several machines can run them at once.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lane {
    /// Also has the heavy tests of the everyday programs.
    Stores,
    Gateway,
    /// Also has the long searches of the everyday programs.
    Chaos,
    /// Also has the examples in comments.
    Manual,
}

impl Lane {
    pub(super) const ALL: [Self; 4] = [Self::Stores, Self::Gateway, Self::Chaos, Self::Manual];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Stores => "stores",
            Self::Gateway => "gateway",
            Self::Chaos => "chaos",
            Self::Manual => "manual",
        }
    }

    /// The lane's test programs. Each has `test = false` in its `Cargo.toml`.
    pub(super) const fn programs(self) -> &'static [&'static str] {
        match self {
            Self::Stores => &["administration", "databases", "server", "stores"],
            Self::Gateway => &["behaviour", "changes", "dashboard", "gateway"],
            Self::Chaos => &[CHAOS, CORPUS],
            Self::Manual => &["deploy", "examples", "manual", "release"],
        }
    }
}

/// The main job through real Envoy, with which the everyday suite ends.
pub(super) const SMOKE: &str = "smoke";

/// Each chaos test starts a fleet, which misses its time limits on a machine that has other work.
/// So the chaos tests run first, one on each processor.
pub(super) const CHAOS: &str = "chaos";

/// The inputs that the fuzzer has kept.
pub(super) const CORPUS: &str = "corpus";

#[cfg(test)]
mod tests {
    use super::{Lane, SMOKE};
    use crate::command::{cargo, output};

    #[test]
    fn each_program_that_plain_cargo_test_leaves_out_is_in_exactly_one_lane() {
        let metadata =
            output(cargo().unwrap().args(["metadata", "--no-deps", "--format-version=1"])).unwrap();
        let mut left_out = Vec::new();
        for rest in metadata.split(r#"{"kind":["test"]"#).skip(1) {
            let (target, _) = rest.split_once('}').unwrap();
            if target.contains(r#""test":false"#) {
                left_out.extend(target.split_once(r#""name":""#).unwrap().1.split('"').next());
            }
        }
        let mut in_lanes = Lane::ALL.map(Lane::programs).concat();
        in_lanes.push(SMOKE);
        left_out.sort_unstable();
        in_lanes.sort_unstable();
        assert_eq!(in_lanes, left_out);
    }

    #[test]
    fn the_script_and_the_workflow_name_every_lane() {
        let names = [&["lint", "everyday"][..], &Lane::ALL.map(Lane::name)].concat();
        assert!(include_str!("../../../.ci/run").contains(&names.join(" | ")));
        assert!(include_str!("../../../.github/workflows/ci.yml").contains(&names.join(", ")));
    }
}
