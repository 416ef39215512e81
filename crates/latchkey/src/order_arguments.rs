//! The flags with which `latchkey up` and `envoy-config` set fields of the filter's rule without a
//! JSON file. For example, `--once-per` says where a request names the customer's order, which may
//! then be paid only once.

use clap::Args;
use latchkey_envoy_files::OrderFlags;

/// Where a request has its order, session or credential. A file of rules has its own fields for that.
#[derive(Args, Debug)]
pub struct OrderArguments {
    /// Pay each order once, even with a new key. PART locates the order ID: body:order.id,
    /// path:cart, query:order or header:x-order. Repeat it for a composite ID
    #[arg(long, value_name = "PART", conflicts_with = "config")]
    once_per: Vec<String>,

    /// Let operators find keys by this part of the request, such as body:order.id [default: the order
    /// of --once-per]
    #[arg(long, value_name = "PART", conflicts_with = "config")]
    label: Option<String>,

    /// Run a session's requests one at a time. PART locates the session ID, such as
    /// cookie:sessionid. It needs --path, and no key or client
    #[arg(long, value_name = "PART", group = "client", requires = "path")]
    #[arg(conflicts_with_all = ["config", "once_per", "label"])]
    one_at_a_time: Option<String>,

    /// The header or cookie by which your service authenticates callers: header:authorization or
    /// cookie:sessionid. A replay then needs only this credential, and not all of them. Repeatable
    #[arg(long, value_name = "PART", group = "client", conflicts_with = "config")]
    credential: Vec<String>,
    /// After the store has lost keys: reject requests until an operator has looked, or continue and let their
    /// retries run again. Without --path, it changes all rules [default: reject]
    #[arg(long, value_name = "CHOICE", value_parser = ["reject", "continue"], conflicts_with = "config")]
    on_store_loss: Option<String>,
    /// How long your service has for a response. Without --path, it changes all rules
    #[arg(long, value_name = "N", conflicts_with = "config")]
    timeout_ms: Option<u32>,
}

impl OrderArguments {
    /// `whole_paths` replace the rule's paths, and must match exactly. If empty, the paths stay.
    pub(crate) fn flags(&self, whole_paths: &[String]) -> OrderFlags {
        OrderFlags {
            once_per: self.once_per.clone(),
            label: self.label.clone(),
            one_at_a_time: self.one_at_a_time.clone(),
            credentials: self.credential.clone(),
            whole_paths: whole_paths.to_vec(),
            on_store_loss: self.on_store_loss.clone(),
            timeout_ms: self.timeout_ms,
        }
    }
}
