//! Model checks one request at gateways that store its key under different names, with store operations in any
//! order. A gateway may stop at any step, and begin again. Only one name ever gets a record, so the invariants
//! that are checked for a single record apply to that name.

use std::collections::HashSet;

use crate::fixture::{HOLD, START, TTL, claim};
use crate::key::identity::Identity;
use crate::operation::{Claim, Detour, Event, FilterEvent, Reply, Verdict};
use crate::record::Subject;
use crate::record::placeholder::{PlaceholderKind, Stored};
use crate::time::StoreTime;
use crate::transition::names::{Location, NameInStore, locate, reserve};
use crate::transition::{Env, apply, apply_to_placeholder};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Safeguard {
    NamesAreReserved,
    TiesAreBroken,
}

#[derive(Debug, PartialEq)]
enum Violation {
    RunsTwice,
    /// A gateway that knows all of the key's storage names is rejected, however often it claims.
    Stuck,
}

/// A simulated gateway: the storage names under which it looks for the key, the preferred name first. Each name
/// is paired with the value stored there, once the gateway has read that value.
type Gateway = Vec<(u8, Option<Held>)>;
type Held = Option<Stored>;

#[derive(Clone, Default)]
struct World {
    store: [Held; 3],
    gateways: Vec<Gateway>,
    without: Option<Safeguard>,
}

fn identity(name: u8) -> Identity {
    Identity::of(&named(name))
}

fn named(name: u8) -> Subject {
    Subject { client: name.to_string(), ..Subject::default() }
}

impl World {
    fn ask(&mut self, by: usize, at: usize) {
        let gateway = &mut self.gateways[by];
        let held = &mut self.store[usize::from(gateway[at].0)];
        let placeholders = at > 0 && self.without != Some(Safeguard::NamesAreReserved);
        if placeholders
            && let Some(placeholder) = reserve(held.as_ref(), identity(gateway[0].0), TTL, START)
        {
            *held = Some(Stored::Mark(placeholder));
        }
        gateway[at].1 = Some(held.clone());
    }

    /// Claims the key if the gateway has read all its storage names, or else gives up. The gateway then starts over.
    fn claim(&mut self, by: usize) -> Option<Reply> {
        let gateway = &mut self.gateways[by];
        let found: Vec<_> =
            gateway.iter_mut().map(|(name, it)| (identity(*name), it.take())).collect();
        let found = found
            .iter()
            .map(|(name, it)| Some(NameInStore { name: *name, stored: it.as_ref()?.as_ref() }));
        let void_mark = match locate(&found.collect::<Option<Vec<_>>>()?) {
            Location::Here { void_mark } => {
                void_mark.filter(|_| self.without != Some(Safeguard::TiesAreBroken))
            }
            Location::Previous(at) => {
                gateway.swap(0, at + 1);
                return None;
            }
        };
        let env = Env { void_mark, ..Env::new(START, StoreTime(0)) };
        let previous = gateway[1..].iter().map(|(name, _)| named(*name)).collect();
        let event = Event::Filter {
            void_after: START,
            event: FilterEvent::Claim(Claim { previous, ..claim(by as u8, HOLD) }),
        };
        let held = &mut self.store[usize::from(gateway[0].0)];
        let step = match held.clone() {
            Some(Stored::Mark(placeholder)) => apply_to_placeholder(&placeholder, &event, &env),
            record => apply(record.and_then(Stored::record), &event, &env),
        };
        *held = step.record.map(Stored::Record).or(held.take());
        let Reply::ClaimAgain(Detour::Name(at)) = step.reply else { return Some(step.reply) };
        gateway.swap(0, at + 1);
        None
    }

    /// Whether the first gateway keeps being rejected, even if no other gateway acts.
    fn gets_stuck(mut self) -> bool {
        (0..2).all(|_| {
            (0..self.gateways[0].len()).for_each(|at| self.ask(0, at));
            matches!(self.claim(0), None | Some(Reply::NotClaimed(Verdict::RuleChanged)))
        })
    }

    fn packed(&self) -> Vec<u8> {
        let pack = |held: &Held| match held {
            None => 0,
            Some(Stored::Record(_)) => 1,
            Some(Stored::Mark(placeholder)) => {
                2 + (0..3)
                    .find(|it| placeholder.kind == PlaceholderKind::Moved(identity(*it)))
                    .unwrap()
            }
        };
        let names = self.gateways.iter().flatten();
        let names = names.flat_map(|(name, it)| [*name, it.as_ref().map_or(9, pack)]);
        self.store.iter().map(pack).chain(names).collect()
    }
}

/// Searches all interleavings of `gateways`. The first gateway must know all of the key's storage names.
fn search(gateways: &[&[u8]], without: Option<Safeguard>) -> Result<(), Violation> {
    let gateways =
        gateways.iter().map(|names| names.iter().map(|it| (*it, None)).collect()).collect();
    let (mut open, mut seen) =
        (vec![World { gateways, without, ..World::default() }], HashSet::new());
    while let Some(world) = open.pop() {
        if world.store.iter().filter(|it| matches!(it, Some(Stored::Record(_)))).count() > 1 {
            return Err(Violation::RunsTwice);
        }
        if world.clone().gets_stuck() {
            return Err(Violation::Stuck);
        }
        for (by, gateway) in world.gateways.iter().enumerate() {
            for at in 0..=gateway.len() {
                let mut next = world.clone();
                if at < gateway.len() {
                    next.ask(by, at)
                } else {
                    drop(next.claim(by))
                }
                open.extend(seen.insert(next.packed()).then_some(next));
            }
        }
    }
    Ok(())
}

#[test]
fn gateways_with_the_old_and_the_new_configuration_never_both_run_a_request() {
    for [old, new, newer] in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let fleets: [&[&[u8]]; 5] = [
            &[&[new, old], &[new, old], &[old]],
            // One gateway no longer knows the key's old storage name, because its `previous` setting was removed.
            &[&[new, old], &[new, old], &[new]],
            // The configuration change is rolled back.
            &[&[new, old], &[old, new], &[old]],
            // A second configuration change gives the key a third storage name.
            &[&[newer, new, old], &[new, old], &[old]],
            &[&[newer, new, old], &[new, newer, old], &[old]],
        ];
        for fleet in fleets {
            assert_eq!(search(fleet, None), Ok(()), "{fleet:?}");
        }
    }
}

#[test]
fn without_a_pointer_under_the_keys_old_storage_name_a_request_runs_twice() {
    assert_eq!(
        search(&[&[1, 0], &[0]], Some(Safeguard::NamesAreReserved)),
        Err(Violation::RunsTwice)
    );
}

#[test]
fn gateways_that_prefer_different_storage_names_for_a_key_get_stuck_without_a_tie_break() {
    assert_eq!(search(&[&[1, 0], &[0, 1]], Some(Safeguard::TiesAreBroken)), Err(Violation::Stuck));
}
