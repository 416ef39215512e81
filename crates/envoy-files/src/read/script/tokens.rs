//! Splits Lua code into tokens, so that a word in a comment or a string is not taken for code.
//!
//! Invalid code gives tokens too. A string or a comment that is never closed runs to the end.

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Token<'a> {
    /// An identifier, a keyword or a number.
    Word(&'a str),
    /// A string without its quotes or brackets. Its escapes stay as they are written.
    Text(&'a str),
    /// An operator or a punctuation mark.
    Sign(&'a str),
}

/// Signs that would be mistaken for `.` or `=` if they were split.
const DOUBLE_SIGNS: [&str; 2] = ["..", "=="];

pub(super) fn tokenize(code: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut rest = code.trim_start();
    while let Some(first) = rest.chars().next() {
        if let Some(comment) = rest.strip_prefix("--") {
            let (_, after) = long_string(comment).or(comment.split_once('\n')).unwrap_or_default();
            rest = after.trim_start();
            continue;
        }

        let (token, after) = next_token(rest, first);
        tokens.push(token);
        rest = after.trim_start();
    }
    tokens
}

/// The token at the start of `code`, whose first character is `first`, and the code after it.
fn next_token(code: &str, first: char) -> (Token<'_>, &str) {
    if let Some((text, after)) = long_string(code) {
        return (Token::Text(text), after);
    }

    if first == '"' || first == '\'' {
        let (text, after) = quoted_string(&code[1..], first);
        return (Token::Text(text), after);
    }

    if is_in_word(first) {
        let end = code.find(|character| !is_in_word(character)).unwrap_or(code.len());
        return (Token::Word(&code[..end]), &code[end..]);
    }

    let double = DOUBLE_SIGNS.into_iter().find(|sign| code.starts_with(sign));
    let (sign, after) = code.split_at(double.map_or(first.len_utf8(), str::len));
    (Token::Sign(sign), after)
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// The text of `[[text]]` or `[==[text]==]` at the start of `code`, and the code after it.
fn long_string(code: &str) -> Option<(&str, &str)> {
    let opened = code.strip_prefix('[')?;
    let level = opened.bytes().take_while(|byte| *byte == b'=').count();
    let content = opened[level..].strip_prefix('[')?;
    // Lua drops a line break that directly follows the brackets.
    let content = content.strip_prefix('\n').unwrap_or(content);

    let closing = format!("]{}]", &opened[..level]);
    Some(content.split_once(&closing).unwrap_or((content, "")))
}

/// The text before the closing `quote`, and the code after it.
fn quoted_string(content: &str, quote: char) -> (&str, &str) {
    let mut characters = content.char_indices();
    while let Some((offset, character)) = characters.next() {
        if character == quote {
            return (&content[..offset], &content[offset + 1..]);
        }
        if character == '\\' {
            characters.next();
        }
    }
    (content, "")
}
