//! Finds the byte range of each value in a YAML or JSON text, for the editor. The parser reports
//! values, and this module finds the punctuation between them.

use std::ops::Range;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, Span, StructureStyle};

use super::lines::{Lines, WHITESPACE};

/// The parser's number for an anchor. A name can be used for several anchors.
pub(super) type AnchorId = usize;

/// The parser's number for a value without an anchor.
const NO_ANCHOR: AnchorId = 0;

/// A value in the text.
#[derive(Debug)]
pub(super) struct Syntax {
    pub(super) kind: Kind,
    pub(super) anchor: Option<Anchor>,
    /// Where its anchor or tag starts, or else its content.
    pub(super) head: usize,
    /// Without a comment or a line break at the end.
    pub(super) content: Range<usize>,
    pub(super) children: Vec<Child>,
}

#[derive(Debug)]
pub(super) struct Anchor {
    pub(super) id: AnchorId,
    /// Such as `&defaults`.
    pub(super) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Scalar(Quotes),
    Alias(AnchorId),
    List(Layout),
    Map(Layout),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quotes {
    None,
    Single,
    Double,
    /// A block after `|`.
    Literal,
    /// A block after `>`.
    Folded,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Block,
    /// In brackets or braces.
    Flow,
    /// The map in `[name: value]`, which has no braces.
    Pair,
}

/// A field of a map, or an item of a list.
#[derive(Debug)]
pub(super) struct Child {
    pub(super) name: Option<String>,
    /// Whether it is `<<`, which copies the fields of other maps.
    pub(super) merges: bool,
    /// Where its name or its dash starts.
    pub(super) start: usize,
    /// The position after its colon or its dash.
    pub(super) after_sign: Option<usize>,
    pub(super) value: Syntax,
}

impl Syntax {
    /// `Yaml::read` must have accepted the text, which limits its depth.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let events: Result<Vec<_>, _> = Parser::new_from_str(text).collect();
        let events = events.map_err(|error| error.to_string())?.into_iter();
        let mut reader = Reader { lines: Lines(text), events, at: 0 };
        reader.document().ok_or_else(|| "has no YAML or JSON value".to_owned())
    }

    /// Calls `visit` for this value and every value in it, in the order of the text.
    pub(super) fn walk<'s>(&'s self, visit: &mut impl FnMut(&'s Self)) {
        visit(self);
        for child in &self.children {
            child.value.walk(visit);
        }
    }
}

impl Child {
    pub(super) const fn end(&self) -> usize {
        self.value.content.end
    }
}

/// Walks through the parser's events and the text together. Its methods return `None` if the two do
/// not fit each other.
struct Reader<'a> {
    lines: Lines<'a>,
    events: std::vec::IntoIter<(Event<'a>, Span)>,
    /// The end of the last token.
    at: usize,
}

impl Reader<'_> {
    fn document(&mut self) -> Option<Syntax> {
        loop {
            if let (Event::DocumentStart { explicit, .. }, span) = self.events.next()? {
                self.at = if explicit { span.byte_range()?.end } else { 0 };
                let (event, span) = self.events.next()?;
                return self.value(&event, span);
            }
        }
    }

    fn value(&mut self, event: &Event<'_>, span: Span) -> Option<Syntax> {
        let span = span.byte_range()?;

        #[expect(clippy::wildcard_enum_match_arm, reason = "no other event starts a value")]
        let (kind, anchor_id, has_tag) = match event {
            Event::Scalar { style, anchor_id, tag, .. } => {
                (Kind::Scalar(quotes_of(style)), *anchor_id, tag.is_some())
            }
            Event::SequenceStart { style, anchor_id, tag, .. } => {
                (Kind::List(layout_of(style, &span)), *anchor_id, tag.is_some())
            }
            Event::MappingStart { style, anchor_id, tag, .. } => {
                (Kind::Map(layout_of(style, &span)), *anchor_id, tag.is_some())
            }
            Event::Alias { anchor_id, .. } => (Kind::Alias(*anchor_id), NO_ANCHOR, false),
            _ => return None,
        };

        let first_token = self.lines.next_token(self.at);
        let anchor = self.anchor_and_tag(anchor_id, has_tag);

        let mut start = self.lines.next_token(self.at);
        let mut children = Vec::new();
        match kind {
            Kind::Scalar(Quotes::None) if span.is_empty() => start = self.at,
            Kind::Scalar(Quotes::Literal | Quotes::Folded) => {
                self.at = self.end_of_block_string(start, span.end)?;
            }
            Kind::Scalar(_) | Kind::Alias(_) => self.at = span.end,
            Kind::List(layout) | Kind::Map(layout) => children = self.children(kind, layout)?,
        }
        let head = first_token.min(start);
        Some(Syntax { kind, anchor, head, content: start..self.at, children })
    }

    /// Moves past a value's anchor and tag, which can come in either order. Returns the anchor.
    fn anchor_and_tag(&mut self, id: AnchorId, has_tag: bool) -> Option<Anchor> {
        let properties = usize::from(id != NO_ANCHOR) + usize::from(has_tag);
        let mut anchor = None;
        for _ in 0..properties {
            let text = self.property();
            if text.starts_with('&') {
                anchor = Some(Anchor { id, text });
            }
        }
        anchor
    }

    /// Reads an anchor or a tag.
    fn property(&mut self) -> String {
        let start = self.lines.next_token(self.at);
        let rest = &self.lines.0[start..];
        // A verbatim tag, such as `!<tag:yaml.org,2002:str>`, can contain commas.
        let length = if rest.starts_with("!<") {
            rest.find(WHITESPACE)
        } else {
            rest.find([' ', '\t', '\r', '\n', ',', ']', '}'])
        };
        self.at = start + length.unwrap_or(rest.len());
        self.lines.0[start..self.at].to_owned()
    }

    /// Empty lines at the end belong to the string only if its header has a `+`.
    fn end_of_block_string(&self, header: usize, end: usize) -> Option<usize> {
        let string = self.lines.0.get(header..end.max(header + 1))?;
        let content_end = self.lines.end(header + string.trim_end_matches(WHITESPACE).len());
        if string.split(WHITESPACE).next()?.contains('+') && end > content_end {
            return self.lines.previous_end(end).map(|last| last.max(content_end));
        }
        Some(content_end)
    }

    /// Reads the members of a list or a map, up to its end.
    fn children(&mut self, kind: Kind, layout: Layout) -> Option<Vec<Child>> {
        if layout == Layout::Flow {
            self.at = self.lines.next_token(self.at) + 1;
        }
        let mut children = Vec::new();
        loop {
            let (event, span) = self.events.next()?;
            if layout == Layout::Flow {
                self.take(',');
            }
            if matches!(event, Event::SequenceEnd { .. } | Event::MappingEnd { .. }) {
                if layout == Layout::Flow {
                    self.take(']').or_else(|| self.take('}'))?;
                }
                return Some(children);
            }

            let start = self.lines.next_token(self.at);
            children.push(if matches!(kind, Kind::Map(_)) {
                self.field(start, &event, span)?
            } else {
                let after_sign = if layout == Layout::Block { self.take('-') } else { None };
                let value = self.value(&event, span)?;
                Child { name: None, merges: false, start, after_sign, value }
            });
        }
    }

    fn field(&mut self, start: usize, key: &Event<'_>, span: Span) -> Option<Child> {
        // YAML can mark a name explicitly, as in `? name`.
        if self.lines.0[start..].strip_prefix('?').is_some_and(|rest| rest.starts_with(WHITESPACE))
        {
            self.take('?');
        }
        self.value(key, span)?;
        let name =
            if let Event::Scalar { value, .. } = key { Some(value.to_string()) } else { None };
        let merges = name.as_deref() == Some("<<")
            && matches!(key, Event::Scalar { style: ScalarStyle::Plain { .. }, .. });
        let after_sign = self.take(':');
        let (event, span) = self.events.next()?;
        Some(Child { name, merges, start, after_sign, value: self.value(&event, span)? })
    }

    /// Moves past the next token, if that is `sign`.
    fn take(&mut self, sign: char) -> Option<usize> {
        self.at = self.lines.after(self.at, sign)?;
        Some(self.at)
    }
}

const fn quotes_of(style: &ScalarStyle) -> Quotes {
    match style {
        ScalarStyle::SingleQuoted { .. } => Quotes::Single,
        ScalarStyle::DoubleQuoted { .. } => Quotes::Double,
        ScalarStyle::Literal { .. } => Quotes::Literal,
        ScalarStyle::Folded { .. } => Quotes::Folded,
        ScalarStyle::Plain { .. } | _ => Quotes::None,
    }
}

/// `bracket` is the range of the opening bracket, and is empty if there is none.
fn layout_of(style: &StructureStyle, bracket: &Range<usize>) -> Layout {
    match style {
        StructureStyle::Flow if bracket.is_empty() => Layout::Pair,
        StructureStyle::Flow => Layout::Flow,
        StructureStyle::Block | _ => Layout::Block,
    }
}
