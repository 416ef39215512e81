//! Turns the rows of `table.rs` into two enums, with one method for each column.

/// Defines `RequestResult` from all rows, and `Kind` from the rows of errors.
macro_rules! results {
    (
        without_code {$(
            $(#[$result_doc:meta])*
            $result:ident = $result_position:literal {
                name: $name:literal,
                label: $result_label:literal,
                remedy: $result_remedy:literal,
            }
        )*}
        errors {$(
            $(#[$doc:meta])*
            $kind:ident = $position:literal {
                code: $code:literal,
                access_log: $access_log:literal,
                title: $title:literal,
                retryable: $retryable:literal,
                statuses: $statuses:literal,
                meaning: $meaning:literal,
                label: $label:literal,
                remedy: $remedy:literal,
            }
        )*}
    ) => {
        /// The kinds of error that a gateway can return.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        impl Kind {
            /// All kinds of error that a gateway can return.
            pub const ALL: [Self; [$($code),*].len()] = [$(Self::$kind),*];

            /// The error's code. It is also its name in metrics, and the last segment of its `type`.
            #[must_use]
            pub const fn slug(self) -> &'static str {
                match self { $(Self::$kind => $code,)* }
            }

            /// The error's name in the access log.
            #[must_use]
            pub const fn outcome(self) -> &'static str {
                match self { $(Self::$kind => $access_log,)* }
            }

            /// The error's short, human-readable title.
            #[must_use]
            pub const fn title(self) -> &'static str {
                match self { $(Self::$kind => $title,)* }
            }

            /// Whether the same request with the same key can usually succeed later.
            #[must_use]
            pub const fn retryable(self) -> bool {
                match self { $(Self::$kind => $retryable,)* }
            }

            /// The statuses that the manual names for the error, such as `503, 429`.
            #[must_use]
            pub const fn statuses(self) -> &'static str {
                match self { $(Self::$kind => $statuses,)* }
            }

            /// What the error means, as Markdown for the manual and `latchkey explain`.
            #[must_use]
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$kind => $meaning,)* }
            }
        }

        /// What a client got for one request, such as a replay or an error.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum RequestResult {
            $($(#[$result_doc])* $result = $result_position,)*
            $($(#[$doc])* $kind = $position,)*
        }

        impl RequestResult {
            /// All results that a request can have.
            pub const ALL: [Self; [$($name,)* $($code,)*].len()] =
                [$(Self::$result,)* $(Self::$kind,)*];

            /// The result's name in gateways' reports and in the admin API. An error's name is its code.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$result => $name,)*
                    $(Self::$kind => $code,)*
                }
            }

            /// The name that operators see. Empty if the result is no error.
            #[must_use]
            pub const fn label(self) -> &'static str {
                match self {
                    $(Self::$result => $result_label,)*
                    $(Self::$kind => $label,)*
                }
            }

            /// The usual cause, and what an operator can do. Empty if the result is no error.
            #[must_use]
            pub const fn remedy(self) -> &'static str {
                match self {
                    $(Self::$result => $result_remedy,)*
                    $(Self::$kind => $remedy,)*
                }
            }

            /// The fixed index under which stores keep the result's counter.
            #[must_use]
            pub const fn position(self) -> usize {
                self as usize
            }

            /// The result whose counter stores keep under the index `position`.
            #[must_use]
            pub const fn at(position: usize) -> Option<Self> {
                match position {
                    $($result_position => Some(Self::$result),)*
                    $($position => Some(Self::$kind),)*
                    _ => None,
                }
            }
        }
    };
}
pub(super) use results;
