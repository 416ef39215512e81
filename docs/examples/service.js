// A service that pays each order once. It needs inbox.js, and for Postgres `npm install pg`.
//
//   node service.js 8081 shop.sqlite
//   node service.js 8081 postgres://shop@127.0.0.1/shop
//
// With LATCHKEY_WEBHOOK_SECRET, it answers Latchkey's questions at POST /latchkey/questions.
const { randomUUID } = require("node:crypto");
const { createServer } = require("node:http");
const { buffer, json } = require("node:stream/consumers");
const { TABLE, KeyReused, answer, once } = require("./inbox.js");

const PAYMENTS = "CREATE TABLE IF NOT EXISTS payments (id text, order_id text, amount bigint);";
const QUESTION_BYTES_MAX = 64 * 1024;
const [port, database] = process.argv.slice(2);

async function postgres() {
  const db = new (require("pg").Pool)({ connectionString: database });
  db.on("error", console.error); // An idle connection was lost.
  await db.query(TABLE + PAYMENTS);
  const pay = (order, amount) => async (tx) => {
    const id = randomUUID();
    await tx.query("INSERT INTO payments VALUES ($1, $2, $3)", [id, order, amount]);
    return { id, order };
  };
  return { db, pay };
}

async function sqlite() {
  const db = new (require("node:sqlite").DatabaseSync)(database, { timeout: 5000 });
  db.exec(TABLE + PAYMENTS);
  const pay = (order, amount) => (tx) => {
    const id = randomUUID();
    tx.prepare("INSERT INTO payments VALUES (?, ?, ?)").run(id, order, amount);
    return { id, order };
  };
  return { db, pay };
}

const statusOf = (receipt) => (receipt.declined ? 402 : 201);

async function handleQuestion({ db }, request) {
  const secret = process.env.LATCHKEY_WEBHOOK_SECRET;
  if (!secret) return [503, { error: "This service answers no questions. Set LATCHKEY_WEBHOOK_SECRET." }];
  if (!(request.headers["content-length"] <= QUESTION_BYTES_MAX)) {
    return [413, { error: "Send a Content-Length of at most 64 KiB." }];
  }
  // Retries get what the lost response had.
  const respond = (receipt) => ({
    status: statusOf(receipt),
    headers: { "content-type": "application/json" },
    body: JSON.stringify(receipt),
  });
  try {
    return await answer(db, secret, request.headers, await buffer(request), respond);
  } catch (error) {
    console.error(error.message);
    return [500, { error: "The question failed. See the service's log." }];
  }
}

async function handlePayment({ db, pay }, request) {
  const key = request.headers["idempotency-operation"] ?? request.headers["idempotency-key"];
  const fence = request.headers["idempotency-fence"];
  const { order, amount } = (await json(request).catch(() => null)) ?? {};
  // With 400, a client would take an order as declined that it has paid through the gateway.
  if (!key || !fence) return [403, { error: "Send the request through the gateway." }];
  if (typeof order !== "string" || !Number.isSafeInteger(amount)) {
    return [400, { error: "Send JSON with an order and an amount." }];
  }
  // A decline is a result, so retries get it too. An exception rolls back, and a retry runs again.
  const decline = () => ({ order, declined: "The amount is above the limit." });
  try {
    // A key can come again after it has expired at the gateway. The digest keeps its receipt from another order.
    const receipt = await once(db, key, fence, amount > 100_000 ? decline : pay(order, amount), `${amount} ${order}`);
    return [statusOf(receipt), receipt];
  } catch (error) {
    console.error(`${key}: ${error.message}`);
    const text = error instanceof KeyReused ? "This key belongs to a different request." : "Retry with the same key.";
    return [error.status ?? 503, { error: text }, { "Idempotency-Outcome": error.outcome ?? "ambiguous" }];
  }
}

(/^postgres(ql)?:\/\//.test(database) ? postgres() : sqlite()).then((shop) => {
  createServer(async (request, response) => {
    const isQuestion = request.method === "POST" && request.url === "/latchkey/questions";
    const [status, body, headers] = await (isQuestion ? handleQuestion : handlePayment)(shop, request);
    response.writeHead(status, { "Content-Type": "application/json", ...headers }).end(JSON.stringify(body));
  }).listen(Number(port), "127.0.0.1");
});
