//! Detects keys that a client sends by accident, such as `undefined` or an unfilled template.

/// What languages print for a value that is missing.
const WORDS: [&str; 10] = [
    "undefined",
    "null",
    "NULL",
    "(null)",
    "None",
    "nil",
    "<nil>",
    "NaN",
    "00000000-0000-0000-0000-000000000000",
    "00000000000000000000000000000000",
];

/// A pattern with a fixed prefix and suffix, such as `{{...}}`.
struct Shape {
    shown: &'static str,
    start: &'static str,
    end: &'static str,
}

macro_rules! shapes {
    ($($start:literal ... $end:literal),*) => {
        [$(Shape { shown: concat!($start, "...", $end), start: $start, end: $end }),*]
    };
}

/// What languages print for an object, or for a function that was not called.
const OBJECTS: [Shape; 2] = shapes!["[object "..."]", "<function "...">"];

/// The syntaxes of string templates. A key in one can have an unfilled variable or a unique value
/// inside.
const TEMPLATES: [Shape; 4] = shapes!["{{"..."}}", "${"..."}", "$("...")", "#{"..."}"];

/// Substrings that show that a key's template holds a function call or a shell command, as in
/// `$randomInt 1 9`, `ids[0]`, `openssl rand -hex 16` and `date +%s%3N`.
const CODE: [&str; 5] = ["$", "(", "[", " -", " +"];

/// Functions that generate keys. The digit in their names must not make an unfilled template look
/// like a value.
const GENERATORS: [&str; 4] = ["uuid4", "uuidv4", "uuid7", "uuidv7"];

/// Typical endings of the name of a variable that holds a key, as in `{{orderId}}`.
const NAME_ENDS: [&str; 7] = ["id", "key", "token", "nonce", "number", "reference", "timestamp"];

/// The shortest `k` for which `k,k` counts as a repeated header. Shorter parts can be equal by
/// chance, as in `7,7` for a customer and an order.
const JOINED_MIN_BYTES: usize = 8;

/// The placeholder that `key` matches, such as `undefined`. All operations of its client would
/// share such a key.
pub(crate) fn placeholder(key: &str) -> Option<&'static str> {
    if let Some(word) = WORDS.into_iter().find(|word| key == *word) {
        return Some(word);
    }
    if let Some(object) = OBJECTS.iter().find(|shape| inside(key, shape).is_some()) {
        return Some(object.shown);
    }

    let unfilled = TEMPLATES.iter().find(|shape| inside(key, shape).is_some_and(is_unfilled))?;
    Some(unfilled.shown)
}

/// The template that `key` looks like, such as `{{...}}` for `{{order-17}}`.
///
/// Such a key may be unique, so it is accepted. But its request never bypasses the duplicate check,
/// even under a rule that fails open, because every request of that client may have this key.
#[must_use]
pub fn template(key: &str) -> Option<&'static str> {
    TEMPLATES.iter().find(|shape| inside(key, shape).is_some()).map(|shape| shape.shown)
}

/// What `key` has in place of the `...` in `shape`.
fn inside<'k>(key: &'k str, shape: &Shape) -> Option<&'k str> {
    let inner = key.strip_prefix(shape.start)?.strip_suffix(shape.end)?;
    // A number or a UUID in brackets is a real key, and not a template.
    inner.bytes().any(|byte| !byte.is_ascii_hexdigit() && byte != b'-').then_some(inner)
}

/// Whether the text inside a template is code such as `order.id`, and not a value such as
/// `order-17`.
fn is_unfilled(inner: &str) -> bool {
    let name = inner.trim().to_ascii_lowercase().replace(['_', '.'], "");
    if CODE.iter().any(|code| name.contains(code))
        || GENERATORS.iter().any(|generator| name.ends_with(generator))
    {
        return true;
    }
    if name.contains(|character: char| character.is_ascii_digit()) {
        return false;
    }

    // Text in one case without `-` counts as a variable's name: random letters mix both cases, and
    // most languages allow no `-` in a name.
    let has_one_case = inner == inner.to_ascii_lowercase() || inner == inner.to_ascii_uppercase();
    NAME_ENDS.iter().any(|end| name.ends_with(end)) || (has_one_case && !name.contains('-'))
}

/// How many equal header lines were joined with commas into `value` (RFC 9110 §5.3). `None` if it
/// is no such list. If a retry adds its header again, `k, k` must not run as a new key.
pub(super) fn joined_lines(value: &str) -> Option<usize> {
    let (first, rest) = value.split_once(',')?;
    // Proxies join lines with `, ` or with `,`.
    let is_list = rest.starts_with(' ') || first.len() >= JOINED_MIN_BYTES;
    if !is_list || rest.split(',').any(|line| line.trim_ascii() != first) {
        return None;
    }

    Some(value.split(',').count())
}
