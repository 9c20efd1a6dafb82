//! Puts results that finish in any order back in order: by inventory entry, then by workspace.

use std::collections::BTreeMap;

/// The position of a result: number `part` of the `parts` results of entry `entry`.
#[derive(Clone, Copy)]
pub(super) struct Position {
    pub(super) entry: usize,
    pub(super) part: usize,
    pub(super) parts: usize,
}

pub(super) struct InOrder<T> {
    next: (usize, usize),
    /// The values that `add` has not returned yet, keyed by `(entry, part)`. Each is stored with
    /// the `parts` of its `Position`.
    waiting: BTreeMap<(usize, usize), (T, usize)>,
}

impl<T> InOrder<T> {
    pub(super) fn new() -> Self {
        Self {
            next: (0, 0),
            waiting: BTreeMap::new(),
        }
    }

    /// Adds a value. Returns, in order, the values whose predecessors have now all arrived.
    pub(super) fn add(&mut self, position: Position, value: T) -> Vec<T> {
        let Position { entry, part, parts } = position;
        self.waiting.insert((entry, part), (value, parts));
        let mut ready = Vec::new();
        while let Some((value, parts)) = self.waiting.remove(&self.next) {
            ready.push(value);
            self.next = match self.next {
                (entry, part) if part + 1 < parts => (entry, part + 1),
                (entry, _) => (entry + 1, 0),
            };
        }
        ready
    }
}

#[cfg(test)]
mod tests {
    use super::{InOrder, Position};

    #[test]
    fn a_value_is_released_as_soon_as_all_earlier_ones_are() {
        let mut order = InOrder::new();
        let mut add = |entry, part, parts, name| order.add(Position { entry, part, parts }, name);
        assert!(add(1, 1, 2, "b2").is_empty());
        assert_eq!(add(0, 0, 1, "a"), ["a"]);
        assert!(add(2, 0, 1, "c").is_empty());
        assert_eq!(add(1, 0, 2, "b1"), ["b1", "b2", "c"]);
    }
}
