//! The proptest strategies. Changing one changes the case that every seed generates, so the fixed
//! seeds in `main.rs` must then be chosen again.

use std::array;

use proptest::bool::weighted;
use proptest::option;
use proptest::prelude::{Just, Strategy, prop_oneof};
use proptest::sample::select;

use super::case::{
    Case, Chain, Config, Edit, Key, Kind, Origin, ReadFault, SOURCES, Start, Step, WriteFault,
};
use crate::generate::masked;

/// The probability that each step is present.
const STEPS: [f64; 7] = [0.85; 7];

pub(crate) fn case() -> impl Strategy<Value = Case> {
    let steps = array::from_fn(|_| step().boxed());
    let parent = option::weighted(0.5, config());
    let shape = (2..=SOURCES.len(), weighted(0.5), weighted(0.5));
    (STEPS.map(weighted), steps, shape, parent, config()).prop_map(
        |(has_step, steps, (sources, has_block, shares_names), mut parent, mut config)| {
            config.normalize(sources);
            if let Some(parent) = &mut parent {
                // The team suite covers the state's own fallbacks below a parent.
                parent.edit(Edit::Fallback(None), sources);
            }
            Case {
                sources,
                config,
                parent,
                has_block,
                shares_names,
                steps: masked(steps, has_step),
            }
        },
    )
}

fn config() -> impl Strategy<Value = Config> {
    let kind = prop_oneof![2 => Just(Kind::Age), 6 => Just(Kind::Team), 1 => Just(Kind::Xor)];
    let named = array::from_fn(|_| named().boxed());
    (named, default(), state_fallback(0.15), kind).prop_map(|(named, default, fallback, kind)| {
        Config {
            kind,
            fallback,
            default,
            named,
        }
    })
}

fn state_fallback(probability: f64) -> impl Strategy<Value = Option<Key>> {
    option::weighted(probability, select(&[Key::Legacy, Key::Unencrypted][..]))
}

fn default() -> impl Strategy<Value = Option<Chain>> {
    option::weighted(0.5, chain(prop_oneof![4 => Just(Key::Own), 1 => key()]))
}

fn named() -> impl Strategy<Value = Option<Chain>> {
    option::weighted(0.45, chain(key()))
}

fn chain(method: impl Strategy<Value = Key>) -> impl Strategy<Value = Chain> {
    let fallback = prop_oneof![
        1 => Just(Key::Own),
        2 => Just(Key::Legacy),
        2 => Just(Key::Unencrypted),
    ];
    (option::weighted(0.4, fallback), method)
        .prop_map(|(fallback, method)| Chain { method, fallback })
}

fn key() -> impl Strategy<Value = Key> {
    use Key::{Legacy, Network, Own, Unencrypted, Vendor};
    select(&[Own, Legacy, Vendor, Network, Unencrypted][..])
}

fn step() -> impl Strategy<Value = Step> {
    use ReadFault::{AgentKilled, AgentTerminated, ProviderFails, ProviderKilled};
    let read_fault = select(&[ProviderFails, ProviderKilled, AgentKilled, AgentTerminated][..]);
    let write_fault = select(&[WriteFault::Fails, WriteFault::Killed][..]);
    prop_oneof![
        3 => (start(), option::weighted(0.8, read_fault))
            .prop_map(|(start, fault)| Step::Plan(start, fault)),
        7 => (source(), origin(), start())
            .prop_map(|(source, origin, start)| Step::Store(source, origin, start)),
        3 => (edit(), start()).prop_map(|(edit, start)| Step::Edit(edit, start)),
        1 => (edit(), start()).prop_map(|(edit, start)| Step::EditParent(edit, start)),
        2 => option::weighted(0.5, write_fault).prop_map(Step::Regenerate),
        1 => Just(Step::Status),
        3 => weighted(0.7).prop_map(|removes_fallbacks| Step::Retire { removes_fallbacks }),
        2 => (0..2_usize).prop_map(Step::RemoveReader),
    ]
}

fn source() -> impl Strategy<Value = usize> {
    0..SOURCES.len()
}

fn start() -> impl Strategy<Value = Start> {
    select(&[Start::InModule, Start::Wrapper, Start::Plain][..])
}

fn origin() -> impl Strategy<Value = Origin> {
    prop_oneof![
        4 => source().prop_map(Origin::Holder),
        4 => source().prop_map(Origin::Outsider),
        2 => Just(Origin::Parent),
        2 => Just(Origin::Key(Key::Unencrypted)),
        2 => key().prop_map(Origin::Key),
    ]
}

fn edit() -> impl Strategy<Value = Edit> {
    prop_oneof![
        4 => (source(), named()).prop_map(|(source, chain)| Edit::Named(source, chain)),
        2 => default().prop_map(Edit::Default),
        1 => state_fallback(0.5).prop_map(Edit::Fallback),
    ]
}
