// Calls inbox.js in the ways that can lose or repeat a payment. Usage: checks.js DATABASE
const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const events = require("node:events");
const { DatabaseSync } = require("node:sqlite");
const { before, after, test } = require("node:test");
const { setImmediate: turn, setTimeout: sleep } = require("node:timers/promises");
const pg = require("pg");
const inbox = require("../../../../docs/examples/inbox.js");

const { MIGRATION, KeyReused, RolledBack, Unknown, UsageError, adoptEvent, eventFor, step } = inbox;
const database = process.argv[2];
const POSTGRES = database.startsWith("postgres://");
const open = (options) => (POSTGRES ? new pg.Pool({ connectionString: database, ...options }) : new DatabaseSync(database));
const [db, admin] = [open(), open()];
const once = async (...values) => inbox.once(...values);
const execute = (tx, sql) => (POSTGRES ? tx.query(sql).then(({ rows }) => rows) : tx.prepare(sql).all());
const fail = () => assert.fail("no connection to the bank");

/** The name of the test that runs. It is also the key and the order. */
let key;
function check(name, body, applies = true) {
  if (applies) test(name, () => ((key = name), body()));
}

/** An effect that pays, and then runs `steps`. It is async only for Postgres. */
function payAnd(...steps) {
  const all = (id) => [(tx) => execute(tx, `INSERT INTO payments VALUES ('${id}', '${key}', 100)`), ...steps, () => id];
  if (!POSTGRES) return (tx) => all(randomUUID()).reduce((_, step) => step(tx), null);
  return (tx) => all(randomUUID()).reduce((last, step) => last.then(() => step(tx)), turn());
}
const pay = payAnd();
const paid = async () => (await execute(admin, `SELECT id FROM payments WHERE order_id = '${key}'`)).map(({ id }) => id);
const swallow = (sql) => (tx) => {
  try {
    return execute(tx, sql).catch?.(() => {});
  } catch {}
};

async function assertRollsBack(effect) {
  await assert.rejects(once(db, key, 1, effect), (error) => error instanceof RolledBack && error.outcome === "retryable");
  assert.deepEqual(await paid(), []);
}

async function assertRetryPays() {
  assert.deepEqual([await once(db, key, 2, pay)], await paid());
}

async function assertRejects(advice, ...values) {
  await assert.rejects(once(...values), (error) => error instanceof UsageError && advice.test(error.message));
  assert.deepEqual(await execute(admin, `SELECT key FROM inbox WHERE key = '${key}'`), []);
}

async function assertBlocks(effect, payments) {
  for (const attempt of [effect, pay]) {
    await assert.rejects(once(db, key, 1, attempt), { outcome: "ambiguous", message: /is blocked/ });
    await turn();
  }
  assert.equal((await paid()).length, payments);
}

before(async () => {
  // The table of the first version of inbox.js.
  const inbox = "CREATE TABLE inbox (key text PRIMARY KEY, fence bigint NOT NULL, response text);";
  const tables = `${inbox} CREATE TABLE payments (id text PRIMARY KEY, order_id text, amount bigint); ${MIGRATION}`;
  await (POSTGRES ? admin.query(tables) : admin.exec(tables));
});
after(() => POSTGRES && Promise.all([db.end(), admin.end()]));

check("requests share db", async () => {
  const order = async (_, number) => {
    await once(db, key + (number % 6), 1, payAnd(fail)).catch((error) => assert.ok(error instanceof RolledBack));
    return once(db, key + (number % 6), 1, pay);
  };
  const receipts = await Promise.all(Array.from({ length: 18 }, order));
  assert.equal((await paid()).length, 6);
  assert.deepEqual(new Set(receipts), new Set(await paid()));
});

check("the fence is the text of the header", async () => {
  for (const [older, newer] of [["9", "10"], ["9007199254740992", "9007199254740993"]]) {
    await assert.rejects(once(db, key, newer, payAnd(fail)), RolledBack);
    await assert.rejects(once(db, key, older, pay), /newer attempt/);
  }
  assert.deepEqual([await once(db, key, 2n ** 63n - 1n, pay)], await paid());
  assert.deepEqual([await once(db, key, "1", pay)], await paid());
});

check("invalid arguments", async () => {
  for (const fence of [undefined, null, "", "-1", "1.5", "0x1", NaN, 2 ** 53, 2n ** 63n]) {
    await assertRejects(/Invalid fence/, db, key, fence, pay);
  }
  for (const invalid of [undefined, "", {}, Promise.resolve("key")]) await assertRejects(/Invalid key/, db, invalid, 1, pay);
  await assertRejects(/Pool/, new pg.Client({ host: "127.0.0.1" }), key, 1, pay);
});

check("the effect returns nothing", async () => {
  const effect = (tx) => pay(tx).then?.(() => {});
  for (const fence of [1, 2]) assert.equal(await once(db, key, fence, effect), null);
  assert.equal((await paid()).length, 1);
});

check("the result is unfinished", async () => {
  await assertRollsBack(function* (tx) {
    yield pay(tx);
  });
  await assertBlocks((tx) => [1, 2].map(async () => (await turn(), pay(tx))), 0);
});

check("the effect commits or rolls back", async () => {
  await assertRollsBack(payAnd((tx) => execute(tx, "COMMIT"), fail));
  await assertRollsBack(payAnd((tx) => execute(tx, " rollback;")));
  await assertRollsBack(payAnd(swallow("ROLLBACK")));
  const savepoint = ["SAVEPOINT own", "ROLLBACK TO own"].map((sql) => (tx) => execute(tx, sql));
  assert.deepEqual([await once(db, key, 2, payAnd(...savepoint))], await paid());
});

check("the effect hides a commit", () => assertBlocks(payAnd((tx) => execute(tx, "/**/ COMMIT"), fail), 1));
check("the effect hides a rollback", () => assertBlocks(payAnd((tx) => execute(tx, "/**/ ROLLBACK"), pay), 1));

check("the effect swallows an error that ends the transaction", async () => {
  if (!POSTGRES) return assertBlocks(payAnd(swallow("INSERT OR ROLLBACK INTO payments SELECT * FROM payments")), 0);
  await assertRollsBack(payAnd(swallow("INSERT INTO payments SELECT * FROM payments")));
  await assertRetryPays();
});

check("the argument ends with the effect", async () => {
  let kept;
  await once(db, key, 1, (tx) => void (kept = tx));
  assert.throws(() => execute(kept, "SELECT 1"), /has ended/);
});

check("a result goes only to requests with its digest or without one", async () => {
  await assertRejects(/Invalid digest/, db, key, 1, pay, 7);
  await assert.rejects(once(db, key, 1, payAnd(fail), "order 8"), RolledBack);
  const receipt = await once(db, key, 2, pay, "order 7");
  await assert.rejects(once(db, key, 3, pay, "order 8"), KeyReused);
  for (const digest of [Buffer.from("order 7"), undefined]) assert.equal(await once(db, key, 4, pay, digest), receipt);
  assert.deepEqual(await paid(), [receipt]);
});

check("a result without a digest fits every request", async () => {
  for (const digest of [undefined, "order 7", "order 8"]) assert.deepEqual([await once(db, key, 1, pay, digest)], await paid());
});

check("a step ties the key to its digest", async () => {
  await step(db, key, 1, "charge", String, "order 7");
  for (const name of ["charge", "notify"]) await assert.rejects(step(db, key, 2, name, fail, "order 8"), KeyReused);
  await assert.rejects(once(db, key, 2, pay, "order 8"), KeyReused);
  await step(db, key, 3, "charge", fail, "order 7");
  assert.deepEqual([await once(db, key, 3, pay, "order 7")], await paid());
});

check("events", async () => {
  const run = async (name) => {
    const results = [];
    for (const consumer of ["billing", "mail", "billing", "mail"]) results.push(await once(db, await name(consumer), 0, pay));
    return results;
  };
  assert.equal(eventFor("mäil", 7), '["mäil","7"]');
  assert.equal(new Set(await run((consumer) => eventFor(consumer, "a"))).size, 2);
  // The first version bound a number as it was, which node:sqlite can store as "7.0".
  const old = `INSERT INTO inbox (key, fence, response) VALUES (${POSTGRES ? "$1" : "?"}, 0, '1')`;
  await (POSTGRES ? admin.query(old, [7]) : admin.prepare(old).run(7));
  assert.deepEqual(await run((consumer) => adoptEvent(db, consumer, 7)), [1, 1, 1, 1]);
  const [billing, mail, ...again] = await run((consumer) => adoptEvent(db, consumer, "new"));
  assert.deepEqual([again, await once(db, "new", 0, pay), (await paid()).length], [[billing, mail], billing, 4]);
});

check("SQLite takes no async effect", async () => {
  const effect = async () => (await null, pay(db));
  await assertRejects(/async/, db, key, 1, effect);
  await assertBlocks(() => effect(), 1);
}, !POSTGRES);

check("SQLite is in a transaction", async () => {
  db.exec("BEGIN");
  pay(db);
  await assertRejects(/in a transaction/, db, key, 1, pay);
  db.exec("COMMIT");
  assert.equal((await paid()).length, 1);
}, !POSTGRES);

check("another process has the file", async () => {
  const hold = `const db = new (require("node:sqlite").DatabaseSync)(process.argv[1]);
    db.exec("BEGIN IMMEDIATE"); console.log(); process.stdin.on("end", () => db.close()).resume();`;
  const other = spawn(process.execPath, ["-e", hold, database]);
  await events.once(other.stdout, "data");
  try {
    assert.equal(db.prepare("PRAGMA busy_timeout").get().timeout, 5000);
    db.exec("PRAGMA busy_timeout = 1");
    await assertRollsBack(pay);
    db.exec("PRAGMA busy_timeout = 120000");
  } finally {
    await new Promise((resolve) => other.stdin.end(resolve));
  }
  await assertRetryPays();
}, !POSTGRES);

const cut = (tx) => execute(tx, "SELECT pg_terminate_backend(pg_backend_pid())");

check("the connection is lost", async () => {
  await assertRollsBack(payAnd(cut));
  const ending = open();
  await assert.rejects(once(ending, key, 1, payAnd(() => void ending.end(), cut)), Unknown);
  await assertRetryPays();
}, POSTGRES);

check("the commit fails", async () => {
  await admin.query("CREATE TABLE late (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)");
  await assertRollsBack(payAnd((tx) => tx.query("INSERT INTO late VALUES (1), (1)")));
  await assertRetryPays();
}, POSTGRES);

check("the response to the commit is lost", async () => {
  let isLost = false;
  class Client extends pg.Client {
    async query(sql, values) {
      const result = await super.query(sql, values);
      if (sql !== "COMMIT" || isLost) return result;
      isLost = true;
      throw new Error("Connection terminated unexpectedly");
    }
  }
  const pool = open({ Client, max: 1 });
  assert.deepEqual([await once(pool, key, 1, pay)], await paid());
  await pool.end();
}, POSTGRES);

check("an attempt waits for another at each isolation level", async () => {
  const waits = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
  for (const level of ["read\\ committed", "repeatable\\ read", "serializable"]) {
    const other = open({ options: `-c default_transaction_isolation=${level}` });
    let second;
    const first = await once(db, key + level, 1, payAnd(async () => {
      second = once(other, key + level, 2, pay);
      while (!(await execute(admin, waits)).length) await sleep(10);
    }));
    assert.equal(await second, first);
    await other.end();
  }
}, POSTGRES);
