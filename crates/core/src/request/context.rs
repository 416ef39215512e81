//! What only the client's listener knows about a request, written for an internal listener that
//! shares its routes.
//!
//! Routes can read the client's address, the metadata that filters have set, and headers that the
//! filter's call replaces. The call carries these in two headers. The script in
//! `crates/envoy-files/src/write/templates/parts/context-restore.yaml.jinja` reads them, and chooses the route.
//!
//! [`HEADER`] has a Lua table as words with commas between them. `{,sid,n7,sok,true,}` is the table
//! `{ id = 7, ok = true }`.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use prost::Message;
use prost_types::value::Kind;
use prost_types::{Struct, Value};

/// The header with everything but the address. No client can send it, because the filter drops
/// headers that begin with `x-latchkey-`.
pub const HEADER: &str = "x-latchkey-context";

/// The header from which Envoy takes the client's address.
pub const ADDRESS_HEADER: &str = "x-latchkey-context-address";

/// How both headers begin under Istio and Envoy Gateway, where a script before Latchkey writes them.
pub const FROM_SCRIPT: &str = "latchkey-context";

/// The call can have these headers although the client has not sent them.
const ADDED: [&str; 4] =
    ["accept-encoding", "content-length", "idempotency-key", "x-envoy-internal"];

/// The call lacks these headers, and those that begin with `x-envoy-`.
const DROPPED: [&str; 6] = [
    "connect-timeout-ms",
    "expect",
    "grpc-timeout",
    "proxy-authorization",
    "te",
    "transfer-encoding",
];

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'/');

/// Envoy's attributes of a request in the client's listener.
#[derive(Clone, Debug, Default)]
pub struct Context {
    /// `source.address`, with its port.
    pub address: Vec<u8>,
    /// `connection.mtls`.
    pub has_certificate: bool,
    /// `metadata`: an encoded `envoy.config.core.v3.Metadata`.
    pub metadata: Vec<u8>,
}

#[derive(Message)]
struct Metadata {
    #[prost(btree_map = "string, message", tag = "1")]
    filter_metadata: BTreeMap<String, Struct>,
}

impl Context {
    /// The value of [`ADDRESS_HEADER`]. As in `x-forwarded-for`, a Unix socket counts as loopback.
    #[must_use]
    pub fn ip_address(&self) -> &str {
        let address = str::from_utf8(&self.address).unwrap_or_default();
        let ip = address.rsplit_once(':').map_or("", |(ip, _port)| ip.trim_matches(['[', ']']));
        let is_ip = ip.bytes().all(|byte| byte.is_ascii_hexdigit() || b".:".contains(&byte));
        if is_ip && !ip.is_empty() { ip } else { "127.0.0.1" }
    }

    /// The value of [`HEADER`], for a request with the client's `headers`. `key_headers` are those in
    /// which its rule reads keys.
    ///
    /// Empty if the metadata is nested too deeply to read. The internal listener then refuses the call.
    #[must_use]
    pub fn write<'h, V: AsRef<[u8]>>(
        &self,
        headers: impl Iterator<Item = (&'h str, V)>,
        key_headers: &[&'h str],
    ) -> String {
        let Ok(metadata) = Metadata::decode(self.metadata.as_slice()) else { return String::new() };

        let mut out = String::with_capacity(256);
        out.push_str("{,smetadata,{,");
        for (namespace, fields) in &metadata.filter_metadata {
            write_text(namespace.as_bytes(), &mut out);
            write_struct(fields, &mut out);
        }
        out.push_str(if self.has_certificate { "},shas_certificate,true," } else { "}," });

        out.push_str("sheaders,{,");
        for (name, value) in replaced(headers, key_headers) {
            write_text(name.as_bytes(), &mut out);
            match value {
                Some(value) => write_text(&value, &mut out),
                None => out.push_str("false,"),
            }
        }
        out.push_str("},}");
        out
    }
}

/// The client's value of each header that the call may have otherwise. `None` for a missing one.
fn replaced<'h, V: AsRef<[u8]>>(
    headers: impl Iterator<Item = (&'h str, V)>,
    key_headers: &[&'h str],
) -> Vec<(&'h str, Option<Vec<u8>>)> {
    let others = key_headers.iter().filter(|name| !ADDED.contains(name));
    let mut replaced: Vec<_> = ADDED.iter().chain(others).map(|name| (*name, None)).collect();

    for (name, value) in headers {
        match replaced.iter_mut().find(|(known, _)| *known == name) {
            Some((_, first @ None)) => *first = Some(value.as_ref().to_vec()),
            // Routes read the lines of a header as one list.
            Some((_, Some(list))) => list.extend([b",", value.as_ref()].concat()),
            None if name.starts_with("x-envoy-") || DROPPED.contains(&name) => {
                replaced.push((name, Some(value.as_ref().to_vec())));
            }
            None => {}
        }
    }

    // The call has the client's body, and so its length.
    replaced.retain(|(name, value)| *name != "content-length" || value.is_none());
    replaced
}

fn write_text(text: &[u8], out: &mut String) {
    out.push('s');
    out.extend(percent_encode(text, ESCAPED));
    out.push(',');
}

/// The decoder's limit on nesting bounds this recursion.
fn write_struct(fields: &Struct, out: &mut String) {
    out.push_str("{,");
    for (name, value) in fields.fields.iter().filter(|(_, value)| !is_null(value)) {
        write_text(name.as_bytes(), out);
        write_value(value, out);
    }
    out.push_str("},");
}

/// A Lua table cannot hold a null.
const fn is_null(value: &Value) -> bool {
    matches!(value.kind, None | Some(Kind::NullValue(_)))
}

fn write_value(value: &Value, out: &mut String) {
    match &value.kind {
        None | Some(Kind::NullValue(_)) => {}
        Some(Kind::StringValue(text)) => write_text(text.as_bytes(), out),
        Some(Kind::NumberValue(number)) => out.extend(["n", &format!("{number:e}"), ","]),
        Some(Kind::BoolValue(flag)) => out.push_str(if *flag { "true," } else { "false," }),
        Some(Kind::StructValue(fields)) => write_struct(fields, out),
        Some(Kind::ListValue(list)) => {
            out.push_str("{,");
            for (number, item) in (1_usize..).zip(&list.values).filter(|(_, item)| !is_null(item)) {
                out.extend(["n", &number.to_string(), ","]);
                write_value(item, out);
            }
            out.push_str("},");
        }
    }
}

#[cfg(test)]
mod tests {
    use prost_types::ListValue;

    use super::*;

    fn fields<const N: usize>(fields: [(&str, Kind); N]) -> Struct {
        Struct { fields: fields.map(|(name, kind)| (name.to_owned(), kind.into())).into() }
    }

    fn with_metadata(fields: Struct) -> Context {
        let metadata = Metadata { filter_metadata: [("jwt".to_owned(), fields)].into() };
        Context { metadata: metadata.encode_to_vec(), ..Context::default() }
    }

    fn written(context: &Context, headers: &[(&str, &str)]) -> String {
        context.write(headers.iter().copied(), &["idempotency-key", "x-key"])
    }

    #[test]
    fn an_address_loses_its_port_and_a_unix_socket_is_loopback() {
        for (address, ip) in [
            ("127.0.0.9:51", "127.0.0.9"),
            ("[::1]:51", "::1"),
            ("/a:1", "127.0.0.1"),
            ("", "127.0.0.1"),
        ] {
            assert_eq!(Context { address: address.into(), ..Context::default() }.ip_address(), ip);
        }
    }

    #[test]
    fn the_clients_value_is_written_for_each_header_that_the_call_replaces() {
        let headers = [
            ("accept-encoding", "gzip"),
            ("x-other", "1"),
            ("content-length", "2"),
            ("accept-encoding", "br"),
            ("x-envoy-max-retries", "3"),
            ("x-key", "a,}"),
        ];
        let context = Context { has_certificate: true, ..Context::default() };
        assert_eq!(
            written(&context, &headers),
            "{,smetadata,{,},shas_certificate,true,sheaders,{,saccept-encoding,sgzip%2Cbr,\
             sidempotency-key,false,sx-envoy-internal,false,sx-key,sa%2C%7D,sx-envoy-max-retries,s3,},}"
        );
        assert!(written(&context, &[]).contains("scontent-length,false,"));
    }

    #[test]
    fn metadata_keeps_its_types() {
        let values = [Kind::NullValue(0), Kind::BoolValue(true)].map(Value::from).into();
        let context = with_metadata(fields([
            ("a", Kind::NumberValue(12.5)),
            ("b", Kind::ListValue(ListValue { values })),
            ("c", Kind::NullValue(0)),
            ("d", Kind::StructValue(fields([("e", Kind::StringValue("1".into()))]))),
        ]));
        let expected = "{,smetadata,{,sjwt,{,sa,n1.25e1,sb,{,n2,true,},sd,{,se,s1,},},},sheaders,";
        assert!(written(&context, &[]).starts_with(expected), "{}", written(&context, &[]));
    }

    #[test]
    fn metadata_that_cannot_be_read_gives_no_context() {
        let nested =
            (0..200).fold(fields([]), |inner, _| fields([("a", Kind::StructValue(inner))]));
        assert_eq!(written(&with_metadata(nested), &[]), "");
    }
}
