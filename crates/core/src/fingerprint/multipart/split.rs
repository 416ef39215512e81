//! Splits a multipart body into its parts. All subtypes have one syntax (RFC 2046 §5.1.1).

use memchr::memmem;

/// The most parts in one multipart body. Parsing them blocks the Envoy worker's other requests.
const PARTS_MAX: usize = 10_000;

/// The most header bytes in one part of a multipart body.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// A `Content-Type` or `Content-Disposition`, such as `form-data; name="amount"`.
pub(crate) struct HeaderValue {
    /// The media type or disposition type without its parameters, in lower case, such as
    /// `form-data`.
    pub(crate) kind: Vec<u8>,
    pub(super) parameters: Vec<Parameter>,
}

/// A parameter of a [`HeaderValue`] (RFC 9110 §5.6.6).
pub(super) struct Parameter {
    /// The parameter's name, in lower case.
    pub(super) name: Vec<u8>,
    /// The parameter's value, without quotes and escapes.
    pub(super) value: Vec<u8>,
}

/// One part of a multipart body.
pub(crate) struct BodyPart<'a> {
    pub(super) headers: Vec<Header<'a>>,
    pub(crate) content: &'a [u8],
}

/// A header of a [`BodyPart`].
pub(super) struct Header<'a> {
    /// The header's name, in lower case.
    pub(super) name: Vec<u8>,
    pub(super) value: &'a [u8],
}

impl HeaderValue {
    pub(crate) fn parse(value: &[u8]) -> Self {
        let pieces = split_at_semicolons(value);
        let mut pieces = pieces.iter().map(|piece| piece.trim_ascii());
        let kind = pieces.next().unwrap_or_default().to_ascii_lowercase();

        let mut parameters = Vec::new();
        for piece in pieces.filter(|piece| !piece.is_empty()) {
            let mut halves = piece.splitn(2, |byte| *byte == b'=').map(<[u8]>::trim_ascii);
            let name = halves.next().unwrap_or_default().to_ascii_lowercase();
            let value = halves.next().unwrap_or_default().to_vec();
            parameters.push(Parameter { name, value });
        }

        Self { kind, parameters }
    }

    pub(crate) fn is_multipart(&self) -> bool {
        self.kind.starts_with(b"multipart/")
    }

    /// The value of the parameter `name`. `None` if it is missing, or repeated: servers could then
    /// read either value.
    pub(crate) fn parameter(&self, name: &str) -> Option<&[u8]> {
        let mut named =
            self.parameters.iter().filter(|parameter| parameter.name == name.as_bytes());
        let first = named.next()?;
        named.next().is_none().then_some(first.value.as_slice())
    }
}

impl<'a> BodyPart<'a> {
    fn parse(part: &'a [u8]) -> Option<Self> {
        let mut headers = Vec::new();
        let mut rest = part;
        while !rest.is_empty() {
            // An empty line ends the headers.
            if let Some(content) = after_line_break(rest) {
                return Some(Self { headers, content });
            }

            let (line, after) = rest.split_at_checked(header_length(rest))?;
            if part.len() - after.len() > HEAD_BYTES_MAX {
                return None;
            }

            let mut halves = line.splitn(2, |byte| *byte == b':').map(<[u8]>::trim_ascii);
            let name = halves.next()?.to_ascii_lowercase();
            headers.push(Header { name, value: halves.next()? });
            rest = after;
        }
        Some(Self { headers, content: &[] })
    }

    /// The value of the part's first header with this name. Empty if it has none.
    pub(crate) fn header(&self, name: &str) -> &'a [u8] {
        let header = self.headers.iter().find(|header| header.name == name.as_bytes());
        header.map_or(&[], |header| header.value)
    }

    /// The form field name of this part of a multipart body (RFC 7578 §4.2).
    pub(crate) fn name(&self) -> Option<Vec<u8>> {
        HeaderValue::parse(self.header("content-disposition")).parameter("name").map(<[u8]>::to_vec)
    }
}

/// The parts of `body`. `None` if it is not multipart, is invalid, or has too many parts.
pub(crate) fn parts<'a>(content_type: &HeaderValue, body: &'a [u8]) -> Option<Vec<BodyPart<'a>>> {
    let boundary = content_type.parameter("boundary")?;
    if !content_type.is_multipart() || boundary.is_empty() {
        return None;
    }

    let delimiter = [b"--", boundary].concat();
    let mut parts = Vec::new();
    // The offset of the current part. `None` before the first delimiter.
    let mut part_start: Option<usize> = None;
    // Hand-written multipart bodies often end lines with a bare LF. In such a body, a CR belongs to
    // the content.
    let mut line_break: &[u8] = b"\r\n";
    for at in memmem::find_iter(body, &delimiter) {
        let before = body.get(..at)?;
        let after = body.get(at + delimiter.len()..)?;
        let Some(line) = DelimiterLine::between(before, after) else {
            // The boundary is not on a line of its own. Inside a part, treat it as content. Before
            // the first part, give up, because a lenient server could start a part here.
            if part_start.is_some() {
                continue;
            }
            return None;
        };

        if let Some(start) = part_start {
            let part = before.get(start..)?.strip_suffix(line_break)?;
            parts.push(BodyPart::parse(part)?);
        } else if line.ends_with_bare_lf {
            // The first delimiter's line shows how this body ends its lines.
            line_break = b"\n";
        }
        if parts.len() > PARTS_MAX {
            return None;
        }

        if line.is_last {
            // A lenient server could read parts after the last delimiter, so give up on them.
            let has_later_delimiter = memmem::find(line.rest, &delimiter).is_some();
            return if has_later_delimiter { None } else { Some(parts) };
        }
        part_start = Some(body.len() - line.rest.len());
    }

    None
}

/// A line with `--boundary`, then `--` if it is the last one, then blanks.
struct DelimiterLine<'a> {
    is_last: bool,
    ends_with_bare_lf: bool,
    /// The body after this line.
    rest: &'a [u8],
}

impl<'a> DelimiterLine<'a> {
    /// Reads the line from what is `before` and `after` its `--boundary`. `None` if that is not on
    /// a line of its own.
    fn between(before: &[u8], after: &'a [u8]) -> Option<Self> {
        let is_line_start = before.is_empty() || before.ends_with(b"\n");
        if !is_line_start {
            return None;
        }

        let is_last = after.starts_with(b"--");
        let after = after.strip_prefix(b"--").unwrap_or(after);
        let padding = after.iter().take_while(|byte| matches!(byte, b' ' | b'\t')).count();
        let line_end = after.get(padding..)?;

        // The last line needs no line break.
        let rest =
            if is_last && line_end.is_empty() { line_end } else { after_line_break(line_end)? };
        Some(Self { is_last, ends_with_bare_lf: line_end.starts_with(b"\n"), rest })
    }
}

/// Splits a header's value at each `;` outside quotes, and removes quotes and their escapes.
fn split_at_semicolons(value: &[u8]) -> Vec<Vec<u8>> {
    let mut pieces = Vec::new();
    let mut piece = Vec::new();
    let mut is_quoted = false;

    let mut bytes = value.iter().copied();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\\' if is_quoted => piece.extend(bytes.next()),
            b';' if !is_quoted => pieces.push(std::mem::take(&mut piece)),
            _ => piece.push(byte),
        }
    }

    pieces.push(piece);
    pieces
}

fn after_line_break(text: &[u8]) -> Option<&[u8]> {
    text.strip_prefix(b"\r\n").or_else(|| text.strip_prefix(b"\n"))
}

/// The length of the first header, including continuation lines, which begin with white space (RFC
/// 5322 §2.2.3).
fn header_length(head: &[u8]) -> usize {
    let mut line_ends = memchr::memchr_iter(b'\n', head).map(|at| at + 1);
    line_ends.find(|end| !matches!(head.get(*end), Some(b' ' | b'\t'))).unwrap_or(head.len())
}
