//! Other programs read, copy and overwrite the SQLite file.

use std::os::unix::fs::FileExt as _;

use latchkey_tests::tools::fetched_or_skip;

use crate::site::{CONTINUES, SQLITE, on};

const PAGE: usize = 512;
const WAY_OUT: &str = "latchkey store restore";

#[tokio::test(flavor = "multi_thread")]
async fn other_programs_may_read_the_file() {
    let mut readers = vec![
        r#"python3 -c "import sqlite3; db = sqlite3.connect('state.sqlite'); db.execute('SELECT * FROM entries').fetchall(); db.close()""#.to_owned(),
    ];
    if let Some(program) = fetched_or_skip("sqlite3", "the program sqlite3") {
        let sqlite3 = format!("'{}' -cmd '.timeout 9000' state.sqlite", program.display());
        readers.push(format!("{sqlite3} 'SELECT count(*) FROM entries'"));
        readers.push(format!("{sqlite3} '.backup copy'; latchkey store restore copy"));
    }
    on(SQLITE, async |site| {
        for (n, reader) in readers.iter().enumerate() {
            site.run(reader)?;
            let paid = site.pay(CONTINUES, &format!("after-{n}"), 5).await?;
            site.stage.server.kill();
            site.stage.server.start_again().await?;
            site.keeps(&paid).await?;
        }
        let forgotten = rusqlite::Connection::open(site.stage.folder().join("state.sqlite"))?;
        forgotten.execute_batch("BEGIN")?;
        forgotten.query_row("SELECT count(*) FROM entries", [], |_| Ok(()))?;
        site.pay(CONTINUES, "while-read", 5).await?;
        site.logs("another program keeps a transaction open").await?;
        site.paid_once(0).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_file_is_checked_first_after_a_crash_and_in_the_background_after_a_clean_stop() {
    on(SQLITE, async |site| {
        let paid = site.pay(CONTINUES, "order", 20).await?;
        // The free pages make the file large.
        let file = rusqlite::Connection::open(site.stage.folder().join("state.sqlite"))?;
        file.execute_batch(
            "CREATE TABLE filling AS SELECT zeroblob(20000000); DROP TABLE filling",
        )?;
        drop(file);
        site.stage.server.kill();
        site.stage.server.start_again().await?;
        site.logs("before serving").await?;

        site.stage.server.end().await?;
        site.run("latchkey store backup whole")?;
        site.stage.server.start_again().await?;
        site.keeps(&paid).await?;
        site.logs("serving at once").await?;
        site.logs("the background check of the SQLite file found no damage").await?;
        site.paid_once(0).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_with_pages_of_two_ages_is_not_used() {
    on(SQLITE, async |site| {
        let file = site.stage.folder().join("state.sqlite");
        let mut paid = site.pay(CONTINUES, "early", 150).await?;
        site.stage.server.end().await?;
        let old = std::fs::read(&file)?;
        site.stage.server.start_again().await?;
        paid.extend(site.pay(CONTINUES, "late", 150).await?);
        site.run("latchkey store backup whole")?;
        site.stage.server.end().await?;
        let copy = std::fs::File::options().write(true).open(&file)?;
        for (n, page) in old.chunks(PAGE).enumerate().skip(2).step_by(3) {
            copy.write_all_at(page, (n * PAGE) as u64)?;
        }
        site.cannot_start_on(SQLITE, "", WAY_OUT).await?;
        for command in
            ["check", "backup other", "restore whole", "copy sqlite:state.sqlite sqlite:new"]
        {
            site.fails(&format!("latchkey store {command}"), 1, "damaged")?;
        }
        site.run("mkdir away; mv state.sqlite* away; latchkey store restore whole")?;
        site.stage.server.start_again().await?;
        site.keeps(&paid).await?;
        site.paid_once(1).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_is_mixed_with_a_newer_log_is_not_used() {
    on(SQLITE, async |site| {
        site.pay(CONTINUES, "early", 60).await?;
        site.stage.server.end().await?;
        site.run("cp state.sqlite backup")?;
        site.stage.server.start_again().await?;
        let paid = site.pay(CONTINUES, "late", 300).await?;
        site.stage.server.end().await?;
        site.stage.server.start_again().await?;
        // A reader keeps the log from being emptied just now.
        let read_only = rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY;
        let reader = rusqlite::Connection::open_with_flags(
            site.stage.folder().join("state.sqlite"),
            read_only,
        )?;
        reader.execute_batch("BEGIN")?;
        reader.query_row("SELECT count(*) FROM entries", [], |_| Ok(()))?;
        site.pay(CONTINUES, "in-the-log", 20).await?;
        // `cp` empties the file first, and SQLite deletes the log of a file that it finds empty.
        site.run("dd if=backup of=state.sqlite bs=64M conv=notrunc")?;
        site.run("truncate --reference backup state.sqlite")?;
        site.rejects(&paid[..60]).await?;
        site.is_not_ready(WAY_OUT).await?;
        site.paid_once(1).await?;

        site.stage.server.kill();
        drop(reader);
        site.cannot_start_on(SQLITE, "", WAY_OUT).await?;
        site.run("cmp backup state.sqlite").map(drop)
    })
    .await;
}
