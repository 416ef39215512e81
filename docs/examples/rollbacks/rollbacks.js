// For Express with pg: tells Latchkey that a request which failed and was rolled back is safe to retry.
//
// The rule: an error gets the header only if the handler's transaction was rolled back, and the handler did
// nothing that a rollback leaves behind. Without the header, the outcome stays unknown.

const { AsyncLocalStorage } = require("node:async_hooks");
const { subscribe } = require("node:diagnostics_channel");
const http = require("node:http");
const pg = require("pg");

// Other statements may commit.
const UNDOABLE = /^\s*(SELECT|INSERT|UPDATE|DELETE|WITH|SAVEPOINT|RELEASE|ROLLBACK TO|SET)\b[^;]*$/i;
// Postgres has refused the commit: a constraint, a serialization failure or a deadlock.
const REFUSED = /^(23...|40001|40P01)$/;

const current = new AsyncLocalStorage();

/** Call this before anything that a rollback does not undo, such as a call to a provider. */
function cannotRollBack() {
  const watch = current.getStore();
  if (watch) watch.inDoubt = true;
}

/** Calls `cannotRollBack` before a method. Returns the original method. */
function watchCalls(prototype, name, counts = () => true) {
  const original = prototype[name];
  prototype[name] = function (...args) {
    if (counts(this)) cannotRollBack();
    return original.apply(this, args);
  };
  return original;
}

// `pool.query` also calls `connect`, and commits its statement at once.
const connect = watchCalls(pg.Pool.prototype, "connect");
// Clients outside of a `Pool` have no `release`.
watchCalls(pg.Client.prototype, "query", (client) => !client.release);
watchCalls(http.Agent.prototype, "addRequest");
subscribe("undici:request:create", cannotRollBack);

/** Middleware for a route. Put it directly before the handler. */
function retryAfterRollback(request, response, next) {
  const watch = { openTransactions: 0, rolledBack: false, inDoubt: false };
  const writeHead = response.writeHead;
  response.writeHead = function (status, ...rest) {
    if (status >= 400 && watch.rolledBack && watch.openTransactions === 0 && !watch.inDoubt) {
      this.setHeader("Idempotency-Outcome", "not_done");
    }
    return writeHead.call(this, status, ...rest);
  };
  current.run(watch, next);
}

/** Runs `work(db)` in a transaction, and returns its result after the commit. */
async function transaction(pool, work) {
  const watch = current.getStore() ?? {};
  let client;
  let phase = "working";
  const ignore = () => {};
  const query = (statement, values) => {
    if (phase !== "working") throw new Error("The transaction has ended. Await each query in it.");
    if (!UNDOABLE.test(statement.text ?? statement)) watch.inDoubt = true;
    return client.query(statement, values);
  };
  watch.openTransactions += 1;
  try {
    // A lost connection also rejects the query, and must not end the process.
    client = (await connect.call(pool)).on("error", ignore);
    await client.query("BEGIN");
    const result = await work({ query });
    phase = "committing";
    const { command } = await client.query("COMMIT");
    watch.inDoubt = true;
    if (command !== "COMMIT") throw new Error("Postgres rolled back, because a query had failed.");
    return result;
  } catch (error) {
    // A commit that fails for another reason, such as a lost connection, may have succeeded.
    if (phase === "committing" && !REFUSED.test(error.code)) watch.inDoubt = true;
    phase = "failed";
    await client?.query("ROLLBACK").then(() => (phase = "rolled back"), ignore);
    watch.rolledBack = true;
    throw error;
  } finally {
    watch.openTransactions -= 1;
    client?.off("error", ignore).release(phase === "failed");
  }
}

module.exports = { cannotRollBack, retryAfterRollback, transaction };
