//! `--once-per` and `--label`, for the commands that write a rule.

use clap::Args;
use latchkey_envoy_files::OrderFlags;

/// Where a request has its order's number. A file of rules has its own fields for that.
#[derive(Args, Debug)]
pub struct OrderArguments {
    /// Pay each order once, even with a new key. PART has the order's number: body:order.id,
    /// query:order or a header. Repeat it if several parts name an order together
    #[arg(long, value_name = "PART", conflicts_with = "config")]
    once_per: Vec<String>,

    /// Let operators find keys by this part of the request, such as body:order.id [default: the order
    /// of --once-per]
    #[arg(long, value_name = "PART", conflicts_with = "config")]
    label: Option<String>,
}

impl OrderArguments {
    pub(crate) fn flags(&self) -> OrderFlags {
        OrderFlags { once_per: self.once_per.clone(), label: self.label.clone() }
    }
}
