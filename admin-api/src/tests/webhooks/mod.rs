//! Signed calls and notifications, against a real listener.

mod calls;
mod notifications;
mod receiver;
