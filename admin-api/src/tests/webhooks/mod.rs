//! Signed calls and notifications, against a real listener.

mod agreement;
mod calls;
mod notifications;
mod receiver;
