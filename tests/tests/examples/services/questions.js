// Asks inbox.js in the situations where not_done could be a lie. Usage: questions.js DATABASE
const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { createHmac, randomUUID } = require("node:crypto");
const events = require("node:events");
const { createServer } = require("node:net");
const { DatabaseSync } = require("node:sqlite");
const { before, after, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const pg = require("pg");

const INBOX = require.resolve("../../../../docs/examples/inbox.js");
const inbox = require(INBOX);
const { TABLE, KeyReused, RolledBack, Unknown, UsageError, answer, isSigned, step } = inbox;
const database = process.argv[2];
const POSTGRES = database.startsWith("postgres://");
const open = (options) => (POSTGRES ? new pg.Pool({ connectionString: database, ...options }) : new DatabaseSync(database));
const [db, admin] = [open(), open()];
const once = async (...values) => inbox.once(...values);
const execute = (tx, sql) => (POSTGRES ? tx.query(sql).then(({ rows }) => rows) : tx.prepare(sql).all());
const never = () => assert.fail("the step began");

const SECRET_BYTES = Buffer.from("the secret of these tests");
const SECRET = `whsec_${SECRET_BYTES.toString("base64")}`;
const TWO_DAYS_AGO = { first_attempt_at: new Date(Date.now() - 2 * 86400_000).toISOString() };

/** The name of the test that runs. It is also the key and the order. */
let key;
function check(name, body, applies = true) {
  if (applies) test(name, (context) => ((key = name), body(context)));
}

function pay(tx) {
  const id = randomUUID();
  const inserted = execute(tx, `INSERT INTO payments VALUES ('${id}', '${key}', 100)`);
  return POSTGRES ? inserted.then(() => id) : id;
}
const paid = async () => (await execute(admin, `SELECT id FROM payments WHERE order_id = '${key}'`)).map(({ id }) => id);

function question(fence, members) {
  const data = { key, fence, attempt: 1, rule: "payments", first_attempt_at: new Date().toISOString(), ...members };
  return { type: "latchkey.question", data };
}

/** Returns the headers and the body. */
function sign(call) {
  const [body, now] = [JSON.stringify(call), String(Math.floor(Date.now() / 1000))];
  const signature = createHmac("sha256", SECRET_BYTES).update(`msg_1.${now}.${body}`).digest("base64");
  return [{ "webhook-id": "msg_1", "webhook-timestamp": now, "webhook-signature": `v1,${signature}` }, body];
}

const respond = (result, { rule }) => ({ status: 201, headers: { "x-rule": rule }, body: result });

async function send(call, { from = db, response = respond, retentionS } = {}) {
  const [status, reply] = await answer(from, SECRET, ...sign(call), response, retentionS);
  assert.equal(status, 200);
  return reply;
}

/** Asks until the database is not busy, as Latchkey does. A slow machine can make any question wait too long. */
async function settle(call, options) {
  for (let left = 30; ; left--) {
    const reply = await send(call, options);
    if (!left || !reply.detail?.includes("is busy")) return reply;
  }
}
const ask = (fence) => settle(question(fence));

function assertStillWorking(reply, detail) {
  assert.equal(reply.answer, "still_working");
  assert.match(reply.detail, detail);
}

async function assertCannotAct(fence) {
  await assert.rejects(step(db, key, fence, "charge", never), RolledBack);
  await assert.rejects(once(db, key, fence, pay), RolledBack);
}

/** Inserts `rows` in a transaction of another connection. Returns a function that ends it. */
async function hold(rows) {
  const other = POSTGRES ? await admin.connect() : admin;
  await execute(other, "BEGIN");
  await execute(other, `INSERT INTO inbox VALUES ${rows}`);
  return async (statement) => {
    await execute(other, statement);
    other.release?.();
  };
}

/** Runs `call` while a transaction with new `rows` is open, and commits as soon as `call` waits for it. */
async function behind(rows, call) {
  const waits = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
  const end = await hold(rows);
  let hasEnded = false;
  const commit = async () => {
    while (!hasEnded && !(await execute(admin, waits)).length) await sleep(10);
    await end("COMMIT");
  };
  return (await Promise.all([call().finally(() => (hasEnded = true)), commit()]))[0];
}

before(async () => {
  // Without the migration.
  const tables = `${TABLE} CREATE TABLE payments (id text PRIMARY KEY, order_id text, amount bigint);`;
  await (POSTGRES ? admin.query(tables) : admin.exec(tables));
});
after(() => POSTGRES && Promise.all([db.end(), admin.end()]));

check("a committed result is done with the response of the service", async () => {
  const response = { status: 201, headers: { "x-rule": "payments" }, body: await once(db, key, 1, pay) };
  assert.deepEqual(await ask(1), { key, fence: 1, answer: "done", response });
  assertStillWorking(await settle(question(1), { response: never }), /has a result/);
});

check("a result of null is done", async () => {
  await once(db, key, 1, () => {});
  assert.equal((await ask(1)).answer, "done");
});

check("not_done stops all attempts up to the fence and lets the next one run", async () => {
  const fence = 1798358400000000;
  assert.deepEqual(await ask(fence), { key, fence, answer: "not_done" });
  await assertCannotAct(fence - 1);
  await assertCannotAct(fence);
  assert.equal((await ask(fence)).answer, "not_done", "the refused steps left no mark");
  assert.deepEqual([await once(db, key, fence + 1, pay)], await paid());
  await assert.rejects(step(db, key, fence, "charge", never), RolledBack);
});

check("repeated and late questions neither reopen an attempt nor close a newer one", async () => {
  for (const fence of [5, 5, 2, 5, 2]) assert.equal((await ask(fence)).answer, "not_done");
  await assertCannotAct(5);
  assert.deepEqual([await once(db, key, 6, pay)], await paid());
  assert.equal((await ask(2)).answer, "done");
});

check("an open transaction is still working until it commits or rolls back", async () => {
  const setting = POSTGRES ? "SHOW lock_timeout" : "PRAGMA busy_timeout";
  const usual = await execute(db, setting);
  for (const [statement, expected] of [["COMMIT", "done"], ["ROLLBACK", "not_done"]]) {
    key += statement;
    const end = await hold(`('${key}', 1, '7')`);
    const during = await send(question(1)).finally(() => end(statement));
    assertStillWorking(during, /still open/);
    assert.equal((await ask(1)).answer, expected);
  }
  assert.deepEqual(await execute(db, setting), usual);
});

check("a pool without a free connection is still working", async () => {
  const from = open({ max: 1 });
  assertStillWorking(await once(from, key, 1, () => send(question(1), { from })), /is busy/);
  assert.equal((await settle(question(1), { from })).answer, "done");
  await from.end();
}, POSTGRES);

check("a question sees the result or the step that commits while it waits", async () => {
  assert.equal((await behind(`('${key}', 1, '7')`, () => ask(1))).answer, "done");
  key += "2";
  assertStillWorking(await behind(`('${key}', 1, NULL), ('latchkey:step-began:${key}', 1, NULL)`, () => ask(1)), /step/);
}, POSTGRES);

check("a step does not begin if a question closes its attempt while it waits", async () => {
  await assert.rejects(behind(`('${key}', 2, NULL)`, () => step(db, key, 1, "charge", never)), /closed/);
}, POSTGRES);

check("a question during or between steps lets the attempt finish", async () => {
  for (const name of ["reserve", "capture"]) {
    assertStillWorking(await step(db, key, 1, name, () => ask(1)), /step/);
    assertStillWorking(await ask(1), /step/);
  }
  await once(db, key, 1, pay);
  assert.equal((await ask(1)).answer, "done");
});

check("a process that died in a step rules out not_done", async () => {
  const die = `const [inbox, database, key] = process.argv.slice(1);
    const db = ${POSTGRES} ? new (require("pg").Pool)({ connectionString: database })
      : new (require("node:sqlite").DatabaseSync)(database);
    require(inbox).step(db, key, 1, "charge", () => process.kill(process.pid, "SIGKILL"));`;
  const child = spawn(process.execPath, ["-e", die, INBOX, database, key], { stdio: "inherit" });
  assert.deepEqual(await events.once(child, "exit"), [null, "SIGKILL"]);
  for (const fence of [1, 2]) assertStillWorking(await ask(fence), /step/);
});

check("steps with a result are skipped and others keep their key", async () => {
  await assert.rejects(step(db, "key", 1, "charge", never), Unknown);
  // Python's uuid5(NAMESPACE_OID, "key/charge").
  const stepKey = "62254b01-f2e4-5def-a347-3ed43351fb90";
  assert.equal(await step(db, "key", 2, "charge", async (given) => given), stepKey);
  assert.equal(await step(db, "key", 3, "charge", never), stepKey);
});

check("a blocked key is still working and begins no step", async () => {
  await execute(admin, `INSERT INTO inbox VALUES ('${key}', 1, 'blocked')`);
  assertStillWorking(await ask(1), /is blocked/);
  await assert.rejects(step(db, key, 2, "charge", never), /is blocked/);
});

check("a key whose result may have been deleted is never not_done", async () => {
  const old = question(1, TWO_DAYS_AGO);
  await once(db, key, 1, pay);
  assert.equal((await settle(old)).answer, "done");
  await execute(admin, `DELETE FROM inbox WHERE key = '${key}'`);
  for (const call of [old, old, question(1, { first_attempt_at: null })]) assertStillWorking(await settle(call), /deleted/);
});

check("a longer retention lets an older key be not_done", async () => {
  assert.equal((await settle(question(1, TWO_DAYS_AGO), { retentionS: 3 * 86400 })).answer, "not_done");
});

check("unsigned calls and invalid questions close nothing", async () => {
  const [headers, body] = sign(question(1));
  for (const unsigned of [[{}, body], [headers, `${body} `]]) {
    assert.equal((await answer(db, SECRET, ...unsigned, respond))[0], 401);
  }
  const invalid = [-1, "1", 1.5, null, 2 ** 53].map((fence) => question(fence));
  for (const call of [...invalid, null, question(1, { key: "" }), { ...question(1), type: "latchkey.notification" }]) {
    assert.equal((await answer(db, SECRET, ...sign(call), respond))[0], 400);
  }
  for (const secret of [undefined, "", "whsec_", "AAAA"]) await assert.rejects(answer(db, secret, headers, body, respond), UsageError);
  await assert.rejects(answer(db, SECRET, headers, JSON.parse(body), respond), /not parsed JSON/);
  assert.deepEqual([await once(db, key, 1, pay)], await paid());
});

check("the test vector of Standard Webhooks is valid for five minutes", () => {
  // From `test_sign_function` in libraries/python/tests/test_webhooks.py of the specification's repository.
  const vector = { secret: "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", signature: "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=" };
  const accepts = ({ secret = vector.secret, signature = vector.signature, ageS = 0 }) => {
    const headers = new Headers({ "webhook-id": "msg_p5jXN8AQM9LWM0D4loKWxJek", "webhook-timestamp": "1614265330" });
    headers.set("webhook-signature", signature);
    return isSigned(secret, headers, '{"test": 2432232314}', 1614265330 + ageS);
  };
  assert.deepEqual([-301, -300, 300, 301].map((ageS) => accepts({ ageS })), [false, true, true, false]);
  assert.ok(accepts({ secret: `${SECRET} ${vector.secret}\n`, signature: `v1,AAAA v1a,AAAA v1,ä ${vector.signature}` }));
  assert.ok(!accepts({ secret: SECRET }));
  for (const signature of ["", "v1,", "v1,g0hM", vector.signature.replace("v1", "v2")]) assert.ok(!accepts({ signature }));
});

check("a result from an earlier use of the key is done only after the same digest", async () => {
  await once(db, key, 1, pay, "order 7");
  // The gateway's fences are times. This one is after the question's first attempt.
  const fence = Number.MAX_SAFE_INTEGER;
  assertStillWorking(await ask(fence), /earlier use/);
  await assert.rejects(once(db, key, fence, pay, "order 8"), KeyReused);
  assertStillWorking(await ask(fence), /earlier use/);
  await once(db, key, fence, pay, "order 7");
  assert.equal((await ask(fence)).answer, "done");
});

check("the example service answers with the response that was lost", async (context) => {
  const free = createServer().listen(0, "127.0.0.1");
  await events.once(free, "listening");
  const { port } = free.address();
  await new Promise((resolve) => free.close(resolve));
  const options = { env: { ...process.env, LATCHKEY_WEBHOOK_SECRET: SECRET }, stdio: "inherit" };
  const service = spawn(process.execPath, [INBOX.replace(/inbox\.js$/, "service.js"), port, database], options);
  context.after(() => service.kill());
  const post = (path, headers, body) => fetch(`http://127.0.0.1:${port}${path}`, { method: "POST", headers, body });
  while (service.exitCode === null && !(await post("/").catch(() => null))) await sleep(20);

  const order = (fence) => post("/pay", { "idempotency-key": key, "idempotency-fence": fence }, JSON.stringify({ order: key, amount: 1 }));
  const askService = async (fence) => (await post("/latchkey/questions", ...sign(question(fence)))).json();
  assert.equal((await post("/latchkey/questions", {}, "{}")).status, 401);
  assert.equal((await askService(1)).answer, "not_done");
  assert.equal((await order(1)).status, 503);
  const body = await (await order(2)).text();
  assert.deepEqual((await askService(2)).response, { status: 201, headers: { "content-type": "application/json" }, body });
  assert.equal((await paid()).length, 1);
});
