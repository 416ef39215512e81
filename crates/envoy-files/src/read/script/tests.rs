//! Tests what a `Script` answers about the many spellings of Lua.

use serde_json::{Value, json};

use super::Answer::{No, Unknown, Yes};
use super::*;

fn of_settings(settings: &Value) -> Script {
    Script::new([&Node::root(settings)])
}

fn script(code: &str) -> Script {
    of_settings(&json!({ "inline_code": code }))
}

#[test]
fn a_script_that_loads_other_code_may_do_anything() {
    for code in [
        "require('x')",
        "require 'x'",
        "require [[x]]",
        "require [==[x]==]",
        "require --[[ why ]] ('x')",
        "pcall(require, 'x')",
        "xpcall(dofile, print, 'x.lua')",
        "local import = require",
        "local require = require",
        "local loaders = { loadfile }",
        "(require)('x')",
        "return 'a' .. require('x')",
        "loadfile('x.lua')()",
        "load (text)()",
        "loadstring(text)()",
        "package.loadlib('x.so', 'open')()",
        "package.loaders[2]('x')()",
        "_G.require('x')",
        "_G['req' .. 'uire']('x')",
        "rawget(_G, name)('x')",
        "getfenv().require('x')",
        "local dashes = '--' require('x')",
        r"local quote = 'it\'s' require('x')",
        "--[==[ ]] ]==] require('x')",
    ] {
        let script = script(code);
        let answers = [script.writes("x-user"), script.reads("x-user"), script.calls_service()];
        assert_eq!(answers, [Unknown; 3], "{code}");
    }
}

#[test]
fn a_word_that_only_looks_like_a_loader_loads_nothing() {
    for code in [
        "-- require('x')",
        "--[[\nrequire('x')\n]]",
        "log('we require(a token)')",
        "log([[dofile('x')]])",
        "payload(required, load_flags)",
        "local weight = truck.load",
        "cache:load('x')",
        "local truck = { load = 1 }",
        "_G.count = 1",
    ] {
        assert_eq!(script(code).writes("x-user"), No, "{code}");
    }
}

#[test]
fn code_outside_the_document_may_do_anything() {
    for field in ["filename", "inline_bytes", "environment_variable"] {
        let source = json!({ field: "x" });
        for settings in [
            json!({ "default_source_code": source }),
            json!({ "sourceCodes": { "login": source } }),
            json!({ "source_code": source }),
        ] {
            assert_eq!(of_settings(&settings).writes("x-user"), Unknown, "{settings}");
        }
    }
}

#[test]
fn a_header_is_written_if_a_call_spells_out_its_name() {
    for (code, expected) in [
        ("h:replace('x-user', id)", Yes),
        ("h : add (\n\"X-User\" , id)", Yes),
        ("h:replace([[x-user]], id)", Yes),
        ("require('x') h:add('x-user', id)", Yes),
        ("h:replace(name, id)", Unknown),
        ("h:replace('x-' .. name, id)", Unknown),
        (r"h:replace('x-\117ser', id)", Unknown),
        ("h:replace(('x-%s'):format(name), id)", Unknown),
        ("h.add(h, 'x-user', id)", Unknown),
        ("h:replace('y-' .. name, id)", No),
        ("h:replace('x-user-id', id)", No),
        ("h:get('x-user')", No),
        ("-- h:replace('x-user', id)", No),
    ] {
        assert_eq!(script(code).writes("x-user"), expected, "{code}");
    }
    assert_eq!(script("h:remove 'Cookie'").removes("cookie"), Yes);
}

#[test]
fn a_call_counts_for_the_handler_that_may_run_it() {
    let add = "h:add('x-user', id)";
    for (code, expected) in [
        (format!("function envoy_on_request(h) {add} end"), [Yes, No]),
        (format!("function envoy_on_response(h) {add} end"), [No, Yes]),
        (format!("function envoy_on_response(h) end function helper(h) {add} end"), [Yes, Yes]),
        (format!("-- function envoy_on_response\nlocal a = {add}"), [Yes, No]),
    ] {
        let script = script(&code);
        assert_eq!([script.writes("x-user"), script.adds_response_header()], expected, "{code}");
    }
}

#[test]
fn code_that_ends_anywhere_can_be_read() {
    let code = "--[=[é]=] h:add('é\\é' .. [[ü]], \"§\") § -- end";
    for (end, _) in code.char_indices() {
        assert_ne!(script(&code[..end]).writes("x-user"), Yes);
    }
}
