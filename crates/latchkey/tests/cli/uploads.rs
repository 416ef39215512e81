//! Malicious and oversized uploads, and what the server reads from a file.

use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use latchkey_harness::latchkey::Output;
use latchkey_harness::wait::eventually;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::WHY;
use super::workbooks::{Xlsx, Xml, ods, ods_sheet, xlsx_sheet};
use super::world::World;

const ORDINARY: &[u8] = b"order,status\n1,paid\n";

fn preview(world: &World, token: &str, name: &str, file: &[u8]) -> Output {
    let path = world.home.path(name);
    std::fs::write(&path, file).unwrap();
    let settle = ["keys", "settle", path.to_str().unwrap(), "--column", "status"];
    world.run_as(token, &[&settle[..], &["--dry-run", "--json"]].concat(), "")
}

/// The values of the column `status`, and how many lines have each.
fn statuses(world: &World, file: &[u8]) -> Value {
    preview(world, &world.operator, "export", file).ok().json()["values"].take()
}

fn cell_repeated_outside_a_sheet(times: u64) -> Vec<u8> {
    let row = format!(
        "<table:table-row><table:table-cell table:number-columns-repeated='{times}'>\
         <text:p>x</text:p></table:table-cell></table:table-row>"
    );
    ods("", &row)
}

fn many_styles(millions: usize) -> Vec<u8> {
    let styles = Xml::new("<styleSheet><cellXfs>").then_millions("<xf/>", millions);
    Xlsx { styles: styles.then("</cellXfs></styleSheet>"), ..Xlsx::default() }.bytes()
}

fn many_empty_strings(millions: usize) -> Vec<u8> {
    let strings = Xml::new("<sst>").then_millions("<si/>", millions).then("</sst>");
    Xlsx { strings, ..Xlsx::default() }.bytes()
}

fn spaces_in_many_cells(megabytes: usize) -> Vec<u8> {
    let strings = Xml::new("<sst><si><t xml:space='preserve'>").then_millions(" ", megabytes);
    let sheet = Xml::new("<worksheet><sheetData>")
        .then_millions("<row><c t='s'><v>0</v></c></row>", 1)
        .then("</sheetData></worksheet>");
    Xlsx { strings: strings.then("</t></si></sst>"), contents: vec![sheet], ..Xlsx::default() }
        .bytes()
}

/// It needs no memory and has no cells. Its 16 sheets share one part, which makes a gigabyte of XML.
fn slow_file() -> Vec<u8> {
    let sheet = Xml::new("<worksheet><sheetData>").then_millions("<a/>", 16);
    let contents = vec![sheet.then("</sheetData></worksheet>")];
    Xlsx { sheets: vec![("visible", 0); 16], contents, ..Xlsx::default() }.bytes()
}

/// A process in which the test's own server reads a file.
struct Reader {
    pid: u32,
    arguments: String,
}

impl Reader {
    fn all_of(world: &World) -> Vec<Self> {
        let mut readers = Vec::new();
        let threads = std::fs::read_dir(format!("/proc/{}/task", world.server.pid())).unwrap();
        for thread in threads.flatten() {
            let children = std::fs::read_to_string(thread.path().join("children"));
            for pid in children.unwrap_or_default().split_whitespace() {
                let pid = pid.parse().unwrap();
                let arguments = process_file(pid, "cmdline").replace('\0', " ");
                // Until then, the child shares the server's memory.
                if arguments.starts_with("latchkey read-upload") {
                    readers.push(Self { pid, arguments });
                }
            }
        }
        readers
    }

    /// Waits for a reader in the large lane.
    fn large(world: &World) -> Self {
        eventually("the file is in the large lane", || {
            Self::all_of(world).into_iter().find(|reader| reader.arguments.ends_with(" 7 "))
        })
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.pid.cast_signed()).unwrap(), signal).unwrap();
    }

    fn memory_kib(&self) -> u64 {
        let status = process_file(self.pid, "status");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        line.map_or(0, |line| line.trim().trim_end_matches(" kB").parse().unwrap())
    }
}

/// Empty if the process has ended.
fn process_file(pid: u32, name: &str) -> String {
    std::fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default()
}

/// Pays until all `operators` have finished, and checks the memory of the server and its readers.
fn pay_within_512_mib(world: &World, key_prefix: &str, operators: &[ScopedJoinHandle<'_, ()>]) {
    let mut payments = 0;
    while !operators.iter().all(ScopedJoinHandle::is_finished) {
        payments += 1;
        world.complete(&format!("{key_prefix}-{payments}"));
        let readers_kib: u64 = Reader::all_of(world).iter().map(Reader::memory_kib).sum();
        let total_kib = world.server.memory_kib() + readers_kib;
        assert!(total_kib < 512 << 10, "{total_kib} KiB");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn costly_files_are_refused_within_512_mib_while_payments_go_on() {
    let world = World::start();
    let files = [
        (cell_repeated_outside_a_sheet(2_000_000_000), "cells outside of a sheet"),
        (cell_repeated_outside_a_sheet(20_000_000_000), "cells outside of a sheet"),
        (many_styles(13), "Reading the file takes more than"),
        (many_styles(130), "when it is unpacked"),
        (many_empty_strings(13), "Reading the file takes more than"),
        (many_empty_strings(130), "when it is unpacked"),
        (spaces_in_many_cells(30), "split it"),
        (spaces_in_many_cells(300), "when it is unpacked"),
    ];
    let world = &world;
    thread::scope(|scope| {
        let operator = scope.spawn(|| {
            for (file, cause) in &files {
                let refused = preview(world, &world.operator, "export", file).code(2);
                assert!(refused.err.contains(cause), "{cause}: {refused:?}");
            }
        });
        pay_within_512_mib(world, "alone", &[operator]);
    });

    // Files that arrive together queue for the only large lane. The server sheds those that wait too long.
    let tokens = ["ben", "carla", "dan", "eve"].map(|name| world.home.token(name, "operator"));
    thread::scope(|scope| {
        let mut operators = Vec::new();
        for (number, (token, files)) in tokens.iter().zip(files.chunks(2)).enumerate() {
            operators.push(scope.spawn(move || {
                for (file, cause) in files {
                    let refused = preview(world, token, &format!("export-{number}"), file);
                    let has_cause = refused.code == 2 && refused.err.contains(cause);
                    let is_shed =
                        refused.code == 3 && refused.err.contains("busy with other files");
                    assert!(has_cause || is_shed, "{cause}: {refused:?}");
                }
            }));
        }
        pay_within_512_mib(world, "together", &operators);
    });
    assert_eq!(statuses(world, ORDINARY), json!([["paid", 1]]));
}

#[test]
fn a_file_that_needs_too_much_memory_is_refused() {
    let world = World::start();
    let refused = preview(&world, &world.operator, "export", &many_styles(13)).code(2);
    assert!(refused.err.contains("MiB of memory"), "{refused:?}");
}

#[test]
fn a_slow_file_blocks_no_other_operator_and_is_refused() {
    let world = World::start();
    let (ben, file) = (world.home.token("ben", "operator"), slow_file());
    thread::scope(|scope| {
        let slow = scope.spawn(|| preview(&world, &ben, "slow", &file));
        let reader = Reader::large(&world);
        reader.signal(Signal::STOP);
        assert!(!process_file(reader.pid, "environ").contains("LATCHKEY_SECRET"));
        assert_eq!(statuses(&world, ORDINARY), json!([["paid", 1]]));
        assert!(!slow.is_finished());
        reader.signal(Signal::CONT);
        let refused = slow.join().unwrap().code(2);
        assert!(refused.err.contains("takes more than 7 s"), "{refused:?}");
    });
    assert!(Reader::all_of(&world).is_empty());
}

#[test]
fn a_reader_that_is_killed_gives_no_preview_of_half_a_file() {
    let world = World::start();
    thread::scope(|scope| {
        let slow = scope.spawn(|| preview(&world, &world.operator, "slow", &slow_file()));
        Reader::large(&world).signal(Signal::KILL);
        let failed = slow.join().unwrap().code(3);
        assert!(failed.err.contains("The process that reads the file has failed"), "{failed:?}");
    });
    assert_eq!(statuses(&world, ORDINARY), json!([["paid", 1]]));
}

#[test]
fn files_that_do_not_fit_into_a_small_lane_are_read_whole() {
    let world = World::start();
    let csv = |lines: usize, note: &str| {
        let lines: String = (0..lines).map(|order| format!("{order},paid,{note}\n")).collect();
        format!("order,status,note\n{lines}")
    };
    let longest = csv(100_000, &"1".repeat(70));
    assert_eq!(statuses(&world, longest.as_bytes()), json!([["paid", 100_000]]));
    let wide = csv(3_000, &"1".repeat(1_000));
    let xlsx = Xlsx { contents: vec![xlsx_sheet(&wide)], ..Xlsx::default() }.bytes();
    for file in [xlsx, ods("", &ods_sheet("", &wide))] {
        assert_eq!(statuses(&world, &file), json!([["paid", 3_000]]));
    }
}

#[test]
fn hidden_sheets_are_not_read() {
    let world = World::start();
    let (shown, hidden) = ("order,status\n1,paid", "order,status\n1,failed\n2,failed");
    let xlsx = |state| {
        let contents = vec![xlsx_sheet(hidden), xlsx_sheet(shown)];
        Xlsx { sheets: vec![(state, 0), ("visible", 1)], contents, ..Xlsx::default() }.bytes()
    };
    let ods = |attributes| {
        let styles = "<style:style style:name='off' style:family='table'>\
                      <style:table-properties table:display='false'/></style:style>\
                      <style:style style:name='heir' style:parent-style-name='off'/>";
        ods(styles, &(ods_sheet(attributes, hidden) + &ods_sheet("", shown)))
    };
    let files = [
        xlsx("hidden"),
        xlsx("veryHidden"),
        ods("table:style-name='off'"),
        ods("table:style-name='heir'"),
        ods("table:display='false'"),
    ];
    for (number, file) in files.iter().enumerate() {
        assert_eq!(statuses(&world, file), json!([["paid", 1]]), "file {number}");
    }
    for file in [xlsx("visible"), ods("")] {
        assert_eq!(statuses(&world, &file), json!([["failed", 2]]));
    }
}

#[test]
fn dates_and_times_arrive_as_iso_text_whatever_their_format_shows() {
    let world = World::start();
    // A preview has its values in lower case.
    let wanted = json!([["14:02:05", 1], ["2026-12-01", 1], ["2026-12-01t14:02:05", 1]]);

    let time = f64::from(14 * 3_600 + 2 * 60 + 5) / 86_400.0;
    let rows = [time, 46_357.0, 46_357.0 + time]
        .map(|days| format!("<row><c s='0'><v>{days}</v></c></row>"))
        .concat();
    let sheet = format!(
        "<worksheet><sheetData><row><c t='inlineStr'><is><t>status</t></is></c></row>{rows}\
         </sheetData></worksheet>"
    );
    // Format 14 shows only the date.
    let styles = Xml::new("<styleSheet><cellXfs><xf numFmtId='14'/></cellXfs></styleSheet>");
    let xlsx = Xlsx { contents: vec![Xml::new(&sheet)], styles, ..Xlsx::default() }.bytes();
    assert_eq!(statuses(&world, &xlsx), wanted);

    let values = [
        "office:time-value='PT14H02M05S'",
        "office:date-value='2026-12-01'",
        "office:date-value='2026-12-01T14:02:05'",
    ];
    let mut sheet = ods_sheet("", "status\n1.12.\n1.12.\n1.12.");
    for value in values {
        let cell = format!("<table:table-cell {value}><text:p>1.12.");
        sheet = sheet.replacen("<table:table-cell><text:p>1.12.", &cell, 1);
    }
    assert_eq!(statuses(&world, &ods("", &sheet)), wanted);
}

#[test]
fn the_server_keeps_only_named_columns_until_the_settlement_is_deleted() {
    let world = World::start();
    world.hold("order-1");
    let (file, output) = (world.home.path("provider.csv"), world.home.path("result.csv"));
    let csv = "order;email;status;note;shop\n1;ada@example.com;paid;=1+1;Bonn\n";
    std::fs::write(&file, csv).unwrap();
    let (file, output) = (file.to_str().unwrap(), output.to_str().unwrap());
    let first_line = || std::fs::read_to_string(output).unwrap().lines().nth(1).unwrap().to_owned();
    let settle = ["keys", "settle", file, "--key", "order-{order}", "--paid", "paid"];
    let keeping =
        |column| [&settle[..], &["--keep-column", column, "--output", output], &WHY].concat();

    assert!(world.run(&keeping("city")).code(2).err.contains("no column \"city\""));
    let id = world.json(&keeping("shop"))["id"].as_str().unwrap().to_owned();
    assert!(first_line().starts_with("1;ada@example.com;paid;'=1+1;Bonn;resolved"));
    let fetch = ["keys", "settle", "--continue", &id, "--output", output];
    world.run(&fetch).ok();
    assert!(first_line().starts_with("1;;paid;;Bonn;resolved"), "{}", first_line());

    let delete = ["keys", "settle", "--delete", &id];
    assert!(world.run_as(&world.home.token("vic", "viewer"), &delete, "").err.contains("403"));
    assert_eq!(world.run(&delete).ok().out, "Deleted the settlement of provider.csv.\n");
    let told = world.run(&fetch).err;
    assert!(told.contains("Settlement not found") && !told.contains("admin_base_path"), "{told}");
    let latest = world.json(&["audit", "--action", "settle"])["entries"][0].take();
    assert_eq!((&latest["actor"], &latest["reason"]), (&json!("anna"), &json!("Deleted")));
}
