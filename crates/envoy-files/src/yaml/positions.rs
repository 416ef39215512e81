//! Where each value of a document stands in its text.

#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    /// The line of the field's name, or of a list's item.
    pub(super) line: u64,
    /// The first line of the value.
    pub(super) starts: u64,
    /// The number of lines of a scalar. 0 for a list or a map.
    pub(super) lines: u64,
    /// The line and the column at which the value is written. An alias has those of its anchor.
    pub(super) written_at: (u64, u64),
}

/// The position of a value, and those of its members.
#[derive(Clone, Debug)]
pub(super) struct Positions {
    pub(super) own: Position,
    pub(super) items: Vec<Self>,
    pub(super) fields: Vec<(String, Self)>,
}

impl Positions {
    /// Follows a `path` such as `listeners[0].name` as far as its values exist. Returns the last
    /// position on the way, and the rest of the path.
    pub(super) fn nearest<'p>(&self, path: &'p str) -> (Position, &'p str) {
        if let Some((index, rest)) = path.strip_prefix('[').and_then(|rest| rest.split_once(']'))
            && let Some(item) = index.parse().ok().and_then(|index: usize| self.items.get(index))
        {
            return item.nearest(rest);
        }

        // A name can have dots, so several fields may begin the path.
        let mut nearest = (self.own, path);
        for (name, field) in &self.fields {
            if let Some(rest) = path.strip_prefix('.').unwrap_or(path).strip_prefix(name.as_str())
                && (rest.is_empty() || rest.starts_with(['.', '[']))
            {
                nearest =
                    std::cmp::min_by_key(nearest, field.nearest(rest), |(_, rest)| rest.len());
            }
        }
        nearest
    }

    pub(super) fn move_to_line(&mut self, line: u64) {
        self.own = Position { line, starts: line, lines: 0, ..self.own };
        for member in self.items.iter_mut().chain(self.fields.iter_mut().map(|(_, field)| field)) {
            member.move_to_line(line);
        }
    }
}
