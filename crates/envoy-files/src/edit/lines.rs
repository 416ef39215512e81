//! Finds line ends, indentation and comments around a byte offset, for the YAML and JSON editor.

const SPACES: [char; 2] = [' ', '\t'];
pub(super) const WHITESPACE: [char; 4] = [' ', '\t', '\r', '\n'];

/// A text, with the questions that the editor asks about its lines. `at` and all returned positions
/// are byte offsets in the whole text.
#[derive(Clone, Copy)]
pub(super) struct Lines<'a>(pub(super) &'a str);

impl<'a> Lines<'a> {
    pub(super) fn start(self, at: usize) -> usize {
        self.0[..at].rfind('\n').map_or(0, |newline| newline + 1)
    }

    /// The end of the line, before its line break.
    pub(super) fn end(self, at: usize) -> usize {
        self.0[at..].find(['\r', '\n']).map_or(self.0.len(), |length| at + length)
    }

    /// The line break at this position.
    pub(super) fn line_break(self, at: usize) -> Option<&'static str> {
        ["\r\n", "\n"].into_iter().find(|ending| self.0[at..].starts_with(ending))
    }

    /// The end of the line above, before its line break. `None` in the first line.
    pub(super) fn previous_end(self, at: usize) -> Option<usize> {
        let before = self.0[..self.start(at)].strip_suffix('\n')?;
        Some(before.strip_suffix('\r').unwrap_or(before).len())
    }

    pub(super) fn column(self, at: usize) -> usize {
        at - self.start(at)
    }

    pub(super) fn indentation(self, at: usize) -> &'a str {
        let start = self.start(at);
        &self.0[start..self.after_spaces(start)]
    }

    /// Whether only a line break and indentation come before this position.
    pub(super) fn follows_break(self, at: usize) -> bool {
        self.0[..self.before_spaces(at)].ends_with('\n')
    }

    /// Whether only spaces and a comment follow on this line.
    pub(super) fn ends_line(self, at: usize) -> bool {
        self.0[self.after_spaces(at)..].starts_with(['\r', '\n', '#'])
    }

    pub(super) fn before_spaces(self, at: usize) -> usize {
        self.0[..at].trim_end_matches(SPACES).len()
    }

    pub(super) fn after_spaces(self, at: usize) -> usize {
        self.0.len() - self.0[at..].trim_start_matches(SPACES).len()
    }

    pub(super) fn after_whitespace(self, at: usize) -> usize {
        self.0.len() - self.0[at..].trim_start_matches(WHITESPACE).len()
    }

    /// The next position that is neither whitespace nor in a comment.
    pub(super) fn next_token(self, at: usize) -> usize {
        let mut at = self.after_whitespace(at);
        while self.0[at..].starts_with('#') {
            at = self.after_whitespace(self.end(at));
        }
        at
    }

    /// The position after the next token, if that is `sign`.
    pub(super) fn after(self, at: usize, sign: char) -> Option<usize> {
        let token = self.next_token(at);
        self.0[token..].starts_with(sign).then_some(token + 1)
    }

    /// The end of the line above the comments that introduce the field or item at this position.
    pub(super) fn above_comments(self, at: usize) -> Option<usize> {
        let mut end = self.previous_end(at)?;
        while self.comment_column(end) == Some(self.column(at)) {
            let Some(previous) = self.previous_end(end) else { break };
            end = previous;
        }
        Some(end)
    }

    /// The end of this line, or of the comments below it that are indented beyond `column`.
    pub(super) fn below_comments(self, at: usize, column: usize) -> usize {
        let mut end = self.end(at);
        while let Some(length) = self.0[end..].find('\n') {
            let next = end + length + 1;
            if self.comment_column(next).is_none_or(|comment| comment <= column) {
                break;
            }
            end = self.end(next);
        }
        end
    }

    /// The column of the comment, if the line has nothing else.
    fn comment_column(self, at: usize) -> Option<usize> {
        let column = self.indentation(at).len();
        self.0[self.start(at) + column..].starts_with('#').then_some(column)
    }
}
