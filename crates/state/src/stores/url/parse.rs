//! Parses a store's URL. Rejects a URL whose password could end up in a part that messages show.

use std::collections::BTreeMap;
use std::str::FromStr;

use percent_encoding::percent_decode_str;

use super::{COMMON, Login, StoreUrl};

/// The URL options whose value is a file path, besides those in `COMMON`.
const OTHER_PATHS: [&str; 4] = ["sslrootcert", "sslcert", "sslkey", "host"];

impl FromStr for StoreUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (scheme, rest) = text.split_once(':').ok_or("it has no scheme")?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        // An unescaped `?` in a password makes its rest look like a query, which later errors would
        // leak.
        if scheme != "sqlite" && query.split('&').any(ends_a_login) {
            return Err("it has an `@` after a `?`. In a password, write `?` as `%3F`");
        }
        let options = parse_options(query)?;

        let scheme = scheme.to_owned();
        if scheme == "sqlite" {
            // A file path is not percent-decoded.
            return Ok(Self { scheme, path: rest.to_owned(), options, ..Self::default() });
        }

        let rest = rest.strip_prefix("//").ok_or("it has no `//` after the scheme")?;
        // A password may hold a slash or an `@`, so the last `@` counts.
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        // Messages show the hosts and the path, so a connection string of another format must not
        // end up there.
        if rest.to_ascii_lowercase().contains("password=") {
            return Err("it has `password=` before any `?`. Use the option `password_file`");
        }

        let Login { user, password } = parse_login(login)?;

        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        let hosts = hosts
            .split(',')
            .filter(|host| !host.is_empty())
            .map(parse_host)
            .collect::<Result<_, _>>()?;

        Ok(Self { scheme, hosts, path: decode(path)?, user, password, options, must_exist: false })
    }
}

fn decode(text: &str) -> Result<String, &'static str> {
    let decoded = percent_decode_str(text).decode_utf8().map_err(|_| "it is not UTF-8")?;
    Ok(decoded.into_owned())
}

/// Parses `user:password`. An empty user or password counts as missing.
fn parse_login(text: &str) -> Result<Login, &'static str> {
    let (user, password) = text.split_once(':').unwrap_or((text, ""));
    let user = decode(user)?;
    let password = decode(password)?;
    Ok(Login {
        user: (!user.is_empty()).then_some(user),
        password: (!password.is_empty()).then_some(password),
    })
}

fn parse_options(query: &str) -> Result<BTreeMap<String, String>, &'static str> {
    let mut options = BTreeMap::new();
    for option in query.split('&').filter(|option| !option.is_empty()) {
        let (name, value) = option.split_once('=').ok_or("an option has no value")?;
        options.insert(decode(name)?, decode(value)?);
    }
    Ok(options)
}

/// Whether this query option has an `@` outside a file path, and so may be the end of
/// `user:password@`.
fn ends_a_login(option: &str) -> bool {
    let name = option.split_once('=').map_or(option, |(name, _)| name);
    option.contains('@') && !COMMON.contains(&name) && !OTHER_PATHS.contains(&name)
}

/// A host and its port. An IPv6 address is in brackets.
fn parse_host(text: &str) -> Result<(String, Option<u16>), &'static str> {
    let (host, port) = if let Some(bracketed) = text.strip_prefix('[')
        && let Some((host, rest)) = bracketed.split_once(']')
    {
        (host, rest.strip_prefix(':'))
    } else if let Some((host, port)) = text.rsplit_once(':') {
        (host, Some(port))
    } else {
        (text, None)
    };

    let port = port.map(str::parse).transpose().map_err(|_| "a port is not a number")?;
    Ok((host.to_owned(), port))
}
