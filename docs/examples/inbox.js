// Runs each request or event once. Copy this file unchanged, as inbox.cjs in a package of type "module".
// service.js shows its use.
//
//   `db`                              the effect                          `once` and `adoptEvent` return
//   a Pool of pg                      gets a client, and can be async     a promise
//   a DatabaseSync of node:sqlite     gets `db`, and must not be async    the result
//
// `step` and `answer` always return a promise.
"use strict";

const { createHash, createHmac, timingSafeEqual } = require("node:crypto");

const TABLE = "CREATE TABLE IF NOT EXISTS inbox (key text PRIMARY KEY, fence bigint NOT NULL, response text);";
// Only `adoptEvent` needs this.
const MIGRATION = "ALTER TABLE inbox ADD COLUMN consumer text;";

// Adds the key, or waits for the attempt that has it. The fence is text, because numbers lose digits above 2^53.
const CLAIM = `
INSERT INTO inbox (key, fence, response) VALUES (?, ?, ?) ON CONFLICT (key) DO UPDATE
SET fence = CASE WHEN excluded.fence > inbox.fence THEN excluded.fence ELSE inbox.fence END,
    response = coalesce(inbox.response, excluded.response)
RETURNING CAST(fence AS text) AS highest, response
`;
// An UPDATE would search the index, so other keys would conflict with it at SERIALIZABLE.
const STORE = `
INSERT INTO inbox (key, fence, response) VALUES (?, 0, ?)
ON CONFLICT (key) DO UPDATE SET response = excluded.response
`;
// The first consumer that asks gets the key without a name.
const ADOPT = `
INSERT INTO inbox (key, fence, consumer) SELECT ?, 0, ? WHERE NOT EXISTS (SELECT 1 FROM inbox WHERE key = ?)
ON CONFLICT (key) DO UPDATE SET consumer = inbox.consumer RETURNING consumer
`;
// The response while the effect runs. If the effect commits, it commits this too, and no retry runs it again.
const BLOCKED = "blocked";
const TRANSACTION_CONTROL = /^\s*(BEGIN|START|COMMIT|END|ABORT|ROLLBACK(?!.*\bTO\b))\b/is;
const NO_ASYNC = "With node:sqlite, the effect must not be async. Await other work before you call `once`.";
const UNFINISHED = "The effect returned a promise or a generator. Finish all work first. With node:sqlite, do not use async.";
const SUPERSEDED = "A newer attempt has started, or a question has closed this attempt.";
// How far Latchkey's clock may be from ours. The libraries of Standard Webhooks allow the same.
const TOLERANCE_S = 5 * 60;
// How long a question waits for a lock. Latchkey asks again later.
const WAIT_MS = 1000;

/** There is no result yet. Return `status`, with `outcome` in the header `Idempotency-Outcome`. */
class InboxError extends Error {
  status = 503;
  outcome = "ambiguous";
}
/** This attempt changed nothing. */
class RolledBack extends InboxError {
  outcome = "retryable";
}
/** The effect may be committed. A retry is safe. */
class Unknown extends InboxError {}
/** The key belongs to a request with another digest. That is no decline: that request may have paid this order. */
class KeyReused extends InboxError {
  status = 409;
  outcome = "final";
}
/** The call is unsafe, so nothing has started. */
class UsageError extends TypeError {}

/** The key of an event, so that each consumer runs it: `await once(db, eventFor("mail", id), 0, effect)`. */
function eventFor(consumer, id) {
  return JSON.stringify([consumer, String(id)]);
}

/** Replaces `eventFor` if the consumer used the id alone before. Its stored events do not run again. */
function adoptEvent(db, consumer, id) {
  return drive(db, function* () {
    const named = eventFor(consumer, id);
    const row = yield* query(db, ADOPT, id, consumer, named);
    return row && (row.consumer ?? consumer) === consumer ? id : named;
  });
}

/**
 * Runs `effect` once for each key, and returns its committed result, as JSON keeps it, to all attempts.
 * The effect must write only through its argument. Pass `fence` as the header's text.
 * `digest` is a text or a Buffer that all retries share, such as the order and the amount. Another one throws KeyReused.
 */
function once(db, key, fence, effect, digest) {
  return drive(db, function* () {
    check(key, fence);
    digest = hashed(digest);
    // While it waits, the rest of the program would write in its transaction.
    if (isSqlite(db) && effect[Symbol.toStringTag] === "AsyncFunction") throw new UsageError(NO_ASYNC);
    fence = BigInt(fence);
    const attempt = { started: false, escaped: false };
    while (true) {
      try {
        const response = yield* transaction(db, (tx) => claimAndRun(tx, key, fence, digest, effect, attempt));
        return result(key, response, SUPERSEDED);
      } catch (cause) {
        if (attempt.started) return yield* recover(db, key, fence, digest, attempt.escaped, cause);
        if (cause instanceof UsageError || cause instanceof InboxError) throw cause;
        if (!isConflict(cause)) throw new RolledBack(`The effect did not start: ${cause}`, { cause });
      }
    }
  });
}

/**
 * Runs `work`, such as a call to a provider, and returns its result as JSON keeps it. Call it before `once`.
 * `work` gets a key for the provider. It is the same in all attempts, since a step whose result was lost runs again.
 * Once a step has begun, `answer` never says not_done for `key`. Pass the same `digest` as to `once`.
 */
async function step(db, key, fence, name, work, digest) {
  check(key, fence);
  digest = hashed(digest);
  const stepKey = uuidV5(`${key}/${name}`);
  let stored;
  try {
    stored = await drive(db, () => retried(db, (tx) => beginStep(tx, key, BigInt(fence), digest, stepKey)));
  } catch (cause) {
    if (cause instanceof UsageError || cause instanceof InboxError) throw cause;
    throw new RolledBack(`The step did not start: ${cause}`, { cause });
  }
  if (stored !== null) return result(stepKey, stored);
  try {
    const value = await work(stepKey);
    return await once(db, stepKey, fence, () => value);
  } catch (cause) {
    throw new Unknown(`The outcome of the step ${name} is unknown: ${cause}`, { cause });
  }
}

/** Returns the step's stored result, or else marks that a step has begun. */
function* beginStep({ sql }, key, fence, digest, stepKey) {
  // This holds the key, as a question does. So either the question sees the mark, or we see its fence.
  const row = yield sql(CLAIM, key, fence, null);
  if (row.response === BLOCKED) throw blocked(key);
  yield* compareDigest(sql, key, fence, digest, row.response === null && fence >= BigInt(row.highest));
  const stored = (yield sql("SELECT response FROM inbox WHERE key = ?", stepKey))?.response ?? null;
  if (stored !== null) return stored;
  if (fence < BigInt(row.highest)) throw new RolledBack(SUPERSEDED);
  yield sql(CLAIM, stepMark(key), fence, null);
  return null;
}

/** The row with this key says that a step has begun. It is no column, so that existing tables need no migration. */
const stepMark = (key) => `latchkey:step-began:${key}`;

/** The row with this key has the SHA-256 of the request's digest as its response. */
const digestRow = (key) => `latchkey:digest:${key}`;

function hashed(digest) {
  if (digest === undefined || digest === null) return null;
  if (typeof digest !== "string" && !Buffer.isBuffer(digest)) throw new UsageError("Invalid digest. Pass a text or a Buffer.");
  return createHash("sha256").update(digest).digest("hex");
}

/** Only a request that starts its work ties the key to its digest. An older result does not say whose it is. */
function* compareDigest(sql, key, fence, digest, isStarting) {
  if (!digest) return;
  const { response: stored } = yield sql(CLAIM, digestRow(key), fence, isStarting ? digest : null);
  // The error rolls back, so the row keeps the fence of the last attempt that had the row's digest.
  if (stored !== null && stored !== digest) {
    throw new KeyReused(`Key ${key} belongs to a different request. Check what that request did.`);
  }
}

/**
 * Whether the key's digest was last seen before the request that the question is about.
 * A key pays order 7, expires at the gateway, and comes again for order 8. A question has no digest, so done would
 * give order 8 the receipt of order 7. The gateway's fence is the time of its attempt, in microseconds.
 */
function* isFromEarlierUse(sql, question) {
  const find = "SELECT CAST(fence AS text) AS highest FROM inbox WHERE key = ? AND response IS NOT NULL";
  const row = yield sql(find, digestRow(question.key));
  const firstFence = 1000 * Date.parse(question.first_attempt_at);
  return Boolean(row) && BigInt(row.highest) < firstFence && firstFence <= question.fence;
}

/** In the namespace for OIDs, so that a step has the same key as in Rust and Python. */
function uuidV5(name) {
  const bytes = createHash("sha1").update("6ba7b8129dad11d180b400c04fd430c8", "hex").update(name).digest();
  bytes[6] = (bytes[6] & 0x0f) | 0x50;
  bytes[8] = (bytes[8] & 0x3f) | 0x80;
  return bytes.toString("hex", 0, 16).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/**
 * Answers a question from Latchkey. Pass the headers and the unchanged body. Returns the status and the JSON to send.
 * `respond(result, question)` makes the response for retries: { status: 201, headers: {...}, body: "text" }.
 * `retentionS` is how long you keep the rows of the table at least. An older key never gets not_done.
 */
async function answer(db, secret, headers, body, respond, retentionS = 24 * 60 * 60) {
  if (!isSigned(secret, headers, body, Date.now() / 1000)) {
    return [401, { error: "Invalid or expired signature. Check the webhook secret and the clocks." }];
  }
  const question = parseQuestion(body);
  if (!question) return [400, { error: "Invalid question. Send a latchkey.question with a key and a fence." }];
  const reply = (members) => [200, { key: question.key, fence: question.fence, ...members }];
  const stillWorking = (detail) => reply({ answer: "still_working", detail });

  let found;
  try {
    found = await withShortWaits(db, () => retried(db, (tx) => findOrClose(tx, question, retentionS)));
  } catch (error) {
    if (error instanceof UsageError) throw error;
    return stillWorking(`A transaction is still open, or the database is busy or down: ${error}`);
  }
  if (found.isClosed) return reply({ answer: "not_done" });
  if (found.doubt) return stillWorking(found.doubt);
  try {
    return reply({ answer: "done", response: await respond(JSON.parse(found.response), question) });
  } catch (error) {
    return stillWorking(`The inbox has a result, but the service cannot make a response of it: ${error}`);
  }
}

/**
 * Whether the call is recent and has a signature from `secret`: whsec_BASE64, or several with spaces between. See
 * "Verifying signatures" in https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md
 */
function isSigned(secret, headers, body, nowS) {
  const secrets = (secret ?? "").trim().split(/\s+/);
  if (!secrets.every((text) => /^whsec_[A-Za-z0-9+/]{2,}={0,2}$/.test(text))) {
    throw new UsageError("Invalid webhook secret. Use the one of your Latchkey server: whsec_ and then Base64.");
  }
  if (typeof body !== "string" && !Buffer.isBuffer(body)) {
    throw new UsageError("Invalid body. Pass a Buffer or a string as it arrived, and not parsed JSON.");
  }
  const header = (name) => (headers instanceof Headers ? headers.get(name) : headers[name]) ?? "";
  const [id, timestamp] = [header("webhook-id"), header("webhook-timestamp")];
  if (!id || !/^[0-9]{1,19}$/.test(timestamp) || Math.abs(nowS - Number(timestamp)) > TOLERANCE_S) return false;
  for (const text of secrets) {
    const hmac = createHmac("sha256", Buffer.from(text.slice("whsec_".length), "base64"));
    const expected = Buffer.from(`v1,${hmac.update(`${id}.${timestamp}.`).update(body).digest("base64")}`);
    for (const signature of header("webhook-signature").split(" ")) {
      const given = Buffer.from(signature);
      if (given.length === expected.length && timingSafeEqual(given, expected)) return true;
    }
  }
  return false;
}

function parseQuestion(body) {
  try {
    const { type, data } = JSON.parse(body);
    // A rounded fence would close the wrong attempts. Latchkey's fences stay below 2^53 until the year 2255.
    const isValid = typeof data.key === "string" && data.key && Number.isSafeInteger(data.fence) && data.fence >= 0;
    return type === "latchkey.question" && isValid ? data : null;
  } catch {
    return null;
  }
}

/** Returns the stored `response`, or the `doubt` that means still_working, or that the attempt `isClosed`. */
function* findOrClose({ sql, connection }, question, retentionS) {
  const { key, fence } = question;
  if (!isSqlite(connection)) yield sql(`SET LOCAL lock_timeout = ${WAIT_MS}`);
  // This waits for an open transaction. It leaves the fence, so that an attempt between two steps can finish.
  const { response } = yield sql(CLAIM, key, 0n, null);
  if (response === BLOCKED) return { doubt: blocked(key).message };
  if (response !== null && (yield* isFromEarlierUse(sql, question))) {
    return { doubt: "The inbox has a result from an earlier use of this key, which may be another request." };
  }
  if (response !== null) return { response };
  if (yield sql("SELECT 1 FROM inbox WHERE key = ?", stepMark(key))) {
    return { doubt: "A step at a provider has begun, and the operation has no result. Check it at the provider." };
  }
  const ageS = (Date.now() - Date.parse(question.first_attempt_at)) / 1000;
  const isRetained = ageS + TOLERANCE_S < retentionS; // False for an invalid time.
  if (!isRetained) return { doubt: "The inbox has no result, but may have deleted it: the first attempt is too old." };
  // All versions of this file run an attempt only if its fence is at least the stored one.
  // So 8 stops the attempts up to fence 7, and lets the next one run.
  yield sql(CLAIM, key, BigInt(fence) + 1n, null);
  return { isClosed: true };
}

/** Like `drive`. Otherwise a question could wait for as long as the effects of other requests run. */
async function withShortWaits(db, generator) {
  if (isSqlite(db)) {
    const usualMs = db.prepare("PRAGMA busy_timeout").get().timeout;
    db.exec(`PRAGMA busy_timeout = ${WAIT_MS}`);
    try {
      return drive(db, generator);
    } finally {
      db.exec(`PRAGMA busy_timeout = ${usualMs}`);
    }
  }
  // A pool cannot cancel a wait for a connection. If the attempt is closed later, the next question gets not_done.
  const finished = drive(db, generator);
  let timer;
  const timeout = new Promise((_, reject) => (timer = setTimeout(reject, 2 * WAIT_MS, new Error("timeout"))));
  return Promise.race([finished, timeout]).finally(() => clearTimeout(timer));
}

function check(key, fence) {
  if (!(typeof key === "string" ? key : typeof key === "bigint" || Number.isSafeInteger(key))) {
    throw new UsageError("Invalid key. Pass the text of the header Idempotency-Key.");
  }
  const isRounded = typeof fence === "number" && !Number.isSafeInteger(fence);
  if (isRounded || !/^[0-9]{1,19}$/.test(fence) || BigInt(fence) >= 2n ** 63n) {
    throw new UsageError("Invalid fence. Pass the text of the header Idempotency-Fence, or 0 for an event.");
  }
}

function* claimAndRun({ sql, connection }, key, fence, digest, effect, attempt) {
  const row = yield sql(CLAIM, key, fence, null);
  const isStarting = row.response === null && fence >= BigInt(row.highest);
  yield* compareDigest(sql, key, fence, digest, isStarting);
  if (!isStarting) return row.response;
  yield sql(STORE, key, BLOCKED);
  yield sql("SAVEPOINT inbox");
  attempt.started = true;
  const guard = { isOpen: true, error: null };
  let response;
  try {
    let value;
    try {
      value = yield effect(guarded(connection, guard));
    } finally {
      guard.isOpen = false;
    }
    // JSON would store a promise or a generator as {}, before its work is done.
    const findUnfinished = (_, part) => {
      const isPromise = typeof part?.then === "function";
      if (isPromise) part.then(null, () => {});
      attempt.escaped ||= isPromise; // It can write after the rollback.
      if (isPromise || typeof part?.next === "function") guard.error ??= new TypeError(UNFINISHED);
      return part;
    };
    response = JSON.stringify(value, findUnfinished) ?? "null";
    if (guard.error) throw guard.error;
    // This fails if the effect swallowed an error of Postgres, where COMMIT would silently roll back.
    yield sql("RELEASE SAVEPOINT inbox");
  } catch (error) {
    try {
      yield sql("ROLLBACK TO SAVEPOINT inbox");
    } catch ({ code, message }) {
      // Without the savepoint, the effect ended the transaction. A lost connection only rolls back.
      attempt.escaped ||= code === "25P01" || code === "3B001" || /no such savepoint/.test(message);
    }
    throw error;
  }
  yield sql(STORE, key, response);
  return response;
}

/** A COMMIT can fail after it worked, so this waits for it and asks the table. Older attempts then do nothing. */
function* recover(db, key, fence, digest, escaped, cause) {
  let row;
  try {
    row = yield* query(db, CLAIM, key, fence, escaped ? BLOCKED : null);
    // After our rollback, another request may have stored the result.
    if (digest && row.response !== null) yield* retried(db, ({ sql }) => compareDigest(sql, key, fence, digest, false));
  } catch (error) {
    if (error instanceof KeyReused) throw error;
    throw new Unknown(`The outcome is unknown: ${cause}`, { cause });
  }
  return result(key, row.response, `The effect was rolled back: ${cause}`, cause);
}

function result(key, response, reason, cause) {
  if (response === null) throw new RolledBack(reason, { cause });
  if (response !== BLOCKED) return JSON.parse(response);
  throw blocked(key, cause);
}

function blocked(key, cause) {
  return new Unknown(
    `Key ${key} is blocked, because its effect left the transaction. Check what it wrote. ` +
      "Then set inbox.response to the result as JSON, or to NULL to run it again, and release the key at the gateway." +
      (cause ? ` Cause: ${cause}` : ""),
    { cause },
  );
}

/** The effect's argument. It cannot end the transaction, or write in a later one. */
function guarded(connection, guard) {
  const call = (name, ...values) => {
    if (!guard.isOpen) throw new Error("The effect has ended. Await all its queries.");
    if (name === "release" || TRANSACTION_CONTROL.test(values[0]?.text ?? values[0])) {
      throw (guard.error = new Error("The effect must not commit or roll back. Return a result, or throw an error."));
    }
    return connection[name](...values);
  };
  const get = (_, name) => (typeof connection[name] === "function" ? call.bind(null, name) : connection[name]);
  return new Proxy(connection, { get });
}

/** Above READ COMMITTED, Postgres fails a statement if another attempt has just changed its row. */
const isConflict = (error) => error.code === "40001";
const isSqlite = (db) => typeof db?.prepare === "function" && typeof db.createSession === "function";

function query(db, ...statement) {
  return retried(db, function* ({ sql }) {
    return yield sql(...statement);
  });
}

/** A transaction that starts again after a conflict. */
function* retried(db, work) {
  while (true) {
    try {
      return yield* transaction(db, work);
    } catch (error) {
      if (!isConflict(error)) throw error;
    }
  }
}

function transaction(db, work) {
  return isSqlite(db) ? sqliteTransaction(db, work) : postgresTransaction(db, work);
}

function* sqliteTransaction(db, work) {
  const sql = (text, ...values) => db.prepare(text).get(...values);
  // A database that was opened without the option `timeout` would not wait for another process.
  if (sql("PRAGMA busy_timeout").timeout === 0) sql("PRAGMA busy_timeout = 5000");
  try {
    db.exec("BEGIN IMMEDIATE");
  } catch (error) {
    if (!/within a transaction/.test(error.message)) throw error;
    throw new UsageError("The connection is in a transaction, so `once` cannot commit. Commit it first.");
  }
  try {
    const value = yield* work({ sql, connection: db });
    db.exec("COMMIT");
    return value;
  } catch (error) {
    try {
      db.exec("ROLLBACK");
    } catch {} // After some errors, SQLite has already rolled back.
    throw error;
  }
}

function* postgresTransaction(pool, work) {
  const connection = yield pool.connect();
  // The pool removes its own listener (`_acquireClient` in pg-pool), so a lost connection would end the program.
  const ignore = () => {};
  connection.on("error", ignore);
  const sql = async (text, ...values) => {
    let number = 0;
    return (await connection.query(text.replaceAll("?", () => `$${++number}`), values)).rows[0];
  };
  let isBroken = false;
  try {
    yield sql("BEGIN");
    const value = yield* work({ sql, connection });
    if ((yield connection.query("COMMIT")).command !== "COMMIT") throw new Error("Postgres rolled back.");
    return value;
  } catch (error) {
    yield sql("ROLLBACK").catch(() => (isBroken = true));
    throw error;
  } finally {
    connection.release(isBroken);
    connection.off("error", ignore);
  }
}

/** Both databases share the code above. `yield` is `await` for Postgres, and does nothing for SQLite. */
function drive(db, generator) {
  const steps = generator();
  if (isSqlite(db)) {
    let step = steps.next();
    while (!step.done) step = steps.next(step.value);
    return step.value;
  }
  if (typeof db?.totalCount !== "number") {
    throw new UsageError("Unsupported db. Pass a DatabaseSync, or a Pool of pg: requests cannot share a Client.");
  }
  const resume = ({ done, value }) =>
    done ? value : Promise.resolve(value).then((it) => resume(steps.next(it)), (error) => resume(steps.throw(error)));
  return Promise.resolve().then(() => resume(steps.next()));
}

module.exports = {
  TABLE, MIGRATION, InboxError, RolledBack, Unknown, KeyReused, UsageError,
  eventFor, adoptEvent, once, step, answer, isSigned,
};
