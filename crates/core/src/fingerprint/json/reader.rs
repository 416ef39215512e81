//! A strict JSON parser (RFC 8259), with limits on depth and on the number of values.

use super::{Text, Value};

/// The deepest JSON nesting allowed. Common parsers accept it, and it fits the stack of a
/// WebAssembly VM.
pub(super) const DEPTH_MAX: usize = 64;

/// The most JSON values in a body. Even a short value takes up to 100 bytes of the Envoy worker's
/// memory.
pub(super) const VALUES_MAX: usize = 100_000;

pub(super) struct Reader<'a> {
    rest: &'a [u8],
    /// How many values have been read so far.
    values: usize,
}

impl<'a> Reader<'a> {
    /// Parses `body`. `None` if it is invalid, ambiguous, or exceeds a limit.
    pub(super) fn read(body: &'a [u8]) -> Option<Value<'a>> {
        // Validate UTF-8 once for the whole body. Its strings are then valid too, because the
        // parser never slices inside a character.
        std::str::from_utf8(body).ok()?;

        let mut reader = Self { rest: body, values: 0 };
        reader.skip_whitespace();
        let value = reader.value(DEPTH_MAX)?;
        reader.skip_whitespace();
        reader.rest.is_empty().then_some(value)
    }

    fn skip_whitespace(&mut self) {
        while let Some((b' ' | b'\t' | b'\n' | b'\r', more)) = self.rest.split_first() {
            self.rest = more;
        }
    }

    fn next(&mut self) -> Option<u8> {
        let (first, more) = self.rest.split_first()?;
        self.rest = more;
        Some(*first)
    }

    /// Consumes `text`. `None` if the input does not go on with it.
    fn consume(&mut self, text: &[u8]) -> Option<()> {
        self.rest = self.rest.strip_prefix(text)?;
        Some(())
    }

    /// Runs `read`, and returns the raw bytes that it consumed.
    fn consumed_by(&mut self, read: impl FnOnce(&mut Self) -> Option<()>) -> Option<&'a [u8]> {
        let before = self.rest;
        read(self)?;
        before.get(..before.len().checked_sub(self.rest.len())?)
    }

    /// Parses one value. `depth` is how many further levels of nesting are allowed.
    fn value(&mut self, depth: usize) -> Option<Value<'a>> {
        self.values += 1;
        if self.values > VALUES_MAX {
            return None;
        }

        match self.rest.first()? {
            b'{' => self.object(depth.checked_sub(1)?),
            b'[' => self.array(depth.checked_sub(1)?),
            b'"' => self.string().map(Value::Text),
            b't' => self.consumed_by(|reader| reader.consume(b"true")).map(Value::Plain),
            b'f' => self.consumed_by(|reader| reader.consume(b"false")).map(Value::Plain),
            b'n' => self.consumed_by(|reader| reader.consume(b"null")).map(Value::Plain),
            _ => self.consumed_by(Self::number).map(Value::Plain),
        }
    }

    fn object(&mut self, depth: usize) -> Option<Value<'a>> {
        let mut members = Vec::new();
        self.items(b'}', |reader| {
            let name = reader.string()?;
            reader.skip_whitespace();
            reader.consume(b":")?;
            reader.skip_whitespace();
            members.push((name, reader.value(depth)?));
            Some(())
        })?;

        members.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        let has_duplicate =
            members.windows(2).any(|pair| matches!(pair, [(a, _), (b, _)] if a == b));
        (!has_duplicate).then_some(Value::Object(members))
    }

    fn array(&mut self, depth: usize) -> Option<Value<'a>> {
        let mut items = Vec::new();
        self.items(b']', |reader| {
            items.push(reader.value(depth)?);
            Some(())
        })?;
        Some(Value::Array(items))
    }

    /// Parses an array or an object from its opening bracket to `end`, and calls `item` for each
    /// element.
    fn items(&mut self, end: u8, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.next()?;
        self.skip_whitespace();
        if self.consume(&[end]).is_some() {
            return Some(());
        }

        loop {
            self.skip_whitespace();
            item(self)?;
            self.skip_whitespace();
            match self.next()? {
                b',' => {}
                byte if byte == end => return Some(()),
                _ => return None,
            }
        }
    }

    /// Parses a string, and returns it unescaped, in UTF-8.
    fn string(&mut self) -> Option<Text<'a>> {
        self.consume(b"\"")?;

        let mut out = Text::Borrowed(&[][..]);
        loop {
            let is_special = |byte: &u8| matches!(byte, b'"' | b'\\' | 0..=0x1f);
            let (plain, more) =
                self.rest.split_at_checked(self.rest.iter().position(is_special)?)?;
            self.rest = more;
            // A string without escapes stays borrowed.
            if out.is_empty() {
                out = Text::Borrowed(plain);
            } else {
                out.to_mut().extend_from_slice(plain);
            }

            match self.next()? {
                b'"' => return Some(out),
                b'\\' => self.escape(out.to_mut())?,
                // A control character must be escaped.
                _ => return None,
            }
        }
    }

    fn escape(&mut self, out: &mut Vec<u8>) -> Option<()> {
        let byte = match self.next()? {
            literal @ (b'"' | b'\\' | b'/') => literal,
            b'b' => 0x08,
            b'f' => 0x0c,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'u' => {
                let character = self.escaped_character()?;
                out.extend(character.encode_utf8(&mut [0; 4]).as_bytes());
                return Some(());
            }
            _ => return None,
        };
        out.push(byte);
        Some(())
    }

    /// Decodes a `\u` escape, or a surrogate pair of two. A lone surrogate is invalid.
    fn escaped_character(&mut self) -> Option<char> {
        let first = self.code_unit()?;
        let second = match first {
            // A high surrogate, which a low one must follow.
            0xd800..0xdc00 => {
                self.consume(b"\\u")?;
                Some(self.code_unit()?)
            }
            _ => None,
        };

        let mut decoded = char::decode_utf16([first].into_iter().chain(second));
        let character = decoded.next()?.ok()?;
        decoded.next().is_none().then_some(character)
    }

    /// Parses the four hexadecimal digits of a UTF-16 code unit.
    fn code_unit(&mut self) -> Option<u16> {
        let (digits, more) = self.rest.split_at_checked(4)?;
        if !digits.iter().all(u8::is_ascii_hexdigit) {
            return None;
        }
        self.rest = more;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    }

    /// Consumes a JSON number (RFC 8259 §6).
    fn number(&mut self) -> Option<()> {
        let _ = self.consume(b"-");
        if self.consume(b"0").is_none() {
            self.digits()?;
        }

        if self.consume(b".").is_some() {
            self.digits()?;
        }

        if self.consume(b"e").or_else(|| self.consume(b"E")).is_some() {
            let _ = self.consume(b"+").or_else(|| self.consume(b"-"));
            self.digits()?;
        }
        Some(())
    }

    fn digits(&mut self) -> Option<()> {
        let end = self.rest.iter().position(|byte| !byte.is_ascii_digit());
        let (digits, more) = self.rest.split_at_checked(end.unwrap_or(self.rest.len()))?;
        self.rest = more;
        (!digits.is_empty()).then_some(())
    }
}
