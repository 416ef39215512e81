//! Details of HTTP, and the connection between the gateway and the server.

mod bodies;
mod browsers;
mod cors;
mod cost;
mod hostile_headers;
mod http;
mod same_headers;
mod state_streams;
mod state_tls;
mod wiretap;
