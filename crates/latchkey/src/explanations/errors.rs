//! What `latchkey explain` says about the errors of the admin API.

use latchkey_api::problem::Code;

pub(super) const fn admin_remedy(code: Code) -> &'static str {
    match code {
        Code::BadRequest => "Correct the parameter that `detail` names.",
        Code::Unauthenticated => "Sign in again, or create a token with `latchkey token create`.",
        Code::Forbidden => {
            "Ask for a token with the role and the namespace that you need. `latchkey me` shows \
             yours."
        }
        Code::ReadOnly => "Use a server without `admin_read_only`.",
        Code::CrossOrigin => {
            "Open the dashboard at its own address. A proxy in front must keep the `Host` header."
        }
        Code::NotFound => "Check the path and `admin_base_path`. A key may have expired.",
        Code::MethodNotAllowed => "Use the method that the OpenAPI document names for this path.",
        Code::RequestTimeout => "Send the whole request faster, or a smaller one.",
        Code::NoSecret => {
            "Give the server the gateways' secret, in `LATCHKEY_SECRET` or `secret_file`."
        }
        Code::TooLarge => "Send less at a time.",
        Code::UnsupportedMediaType => "Send `Content-Type: application/json`.",
        Code::WrongHost => "Add the name that you call to `admin_hosts`.",
        Code::Unprocessable => "Correct the field that `detail` names.",
        Code::TooManyRequests => "Wait, and try again.",
        Code::Internal => "Look for the request's id in the server's log.",
        Code::Overloaded => "Try again in a moment, or on another server.",
        Code::StoreUnavailable => {
            "Check the store, and the network to it. The server's log says what fails."
        }
    }
}
