// Pays an order once, however often you start it. For Node.js 26 or later.
//
//     PAY_URL=... PAY_ORDER=/var/orders/7 PAY_BODY='{"order": "7", "amount": 1200}' node pay.js
//
// Exit code 0: paid. 10: not paid, so use a new order. 11: another request has completed the order, so look it up.
// 12: pending, so the payment may still succeed or fail.
// Any other: unknown, so run it again with the same order.

const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const { dirname } = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");

const TIMEOUT_MS = 1000 * (process.env.PAY_TIMEOUT ?? 10); // For one attempt.
const DEADLINE_MS = 1000 * (process.env.PAY_DEADLINE ?? 60); // For all attempts.
const RETENTION_S = 23 * 3600; // Keep it below the rule's ttl_s. An expired key pays again.

// Stores the order with a new key, unless it exists. In a database, insert a row with a unique order id.
function storedKey(order, body) {
  const draft = `${order}.${randomUUID()}`;
  const now = Math.floor(Date.now() / 1000);
  fs.writeFileSync(draft, `${randomUUID()}\n${now}\n${body}`, { mode: 0o600 });
  sync(draft);
  try {
    // A link appears whole or not at all, and the first process wins.
    fs.linkSync(draft, order);
  } catch (error) {
    if (error.code !== "EEXIST") throw error;
  } finally {
    fs.unlinkSync(draft);
  }
  sync(dirname(order));
  const [key, created, ...stored] = fs.readFileSync(order, "utf8").split("\n");
  console.error("Idempotency-Key:", key);
  if (stored.join("\n") !== body || now - created > RETENTION_S) {
    throw new Error("The order has another body, or is too old. Check whether it is paid");
  }
  return key;
}

function sync(path) {
  const file = fs.openSync(path);
  fs.fsyncSync(file);
  fs.closeSync(file);
}

// The milliseconds until the next attempt, or 0 to stop. A lost response is undefined.
function retryDelay(response, attempts, deadline) {
  const { "x-should-retry": hint, "retry-after": after = "0" } = response?.headers ?? {};
  if (response && !(hint ? hint === "true" : [429, 502, 503, 504].includes(response.status))) return 0;
  const asked = /^\d+$/.test(after) ? 1000 * after : Date.parse(after) - Date.now();
  const wait = 1 + Math.max(0, asked || 0) + Math.random() * Math.min(125 * 2 ** attempts, 10_000);
  return Date.now() + wait < deadline ? wait : 0;
}

function attemptSignal(deadline) {
  return AbortSignal.timeout(Math.max(0, Math.min(TIMEOUT_MS, deadline - Date.now())));
}

// Returns the last response, or undefined if it got lost.
async function pay(url, headers, body, deadline) {
  for (let attempts = 1; ; attempts++) {
    let response;
    try {
      const head = await fetch(url, { method: "POST", headers, body, redirect: "manual", signal: attemptSignal(deadline) });
      response = { status: head.status, headers: Object.fromEntries(head.headers), body: await head.text() };
    } catch (error) {
      console.error("No complete response:", error.cause?.message ?? error.message);
    }
    const wait = retryDelay(response, attempts, deadline);
    if (!wait) return response;
    await sleep(wait);
  }
}

// Returns "succeeded" or "declined". Any other value means that the order may be paid.
function resultOf({ status, headers, body }) {
  // The headers count before the status, because even a 2xx or a 402 can leave the result open.
  const { "x-should-retry": hint, "idempotency-key-standing": standing } = headers;
  const ok = status >= 200 && status < 300;
  if (hint === "true") return "unknown";
  // With idempotency-key-reused, the standing is that of another request.
  if (standing) return ok || body.includes("idempotency-replay-unavailable") ? standing : "unknown";
  if (ok) return "succeeded";
  // Without a standing, only the service can decline. A 401 says nothing about earlier attempts.
  return [400, 402, 422].includes(status) && !hint ? "declined" : "unknown";
}

async function main(pay) {
  const { PAY_URL: url, PAY_ORDER: order, PAY_BODY: body } = process.env;
  if (!url || !order || !body) throw new Error("Set PAY_URL, PAY_ORDER and PAY_BODY");
  if (!/^https?:\/\//.test(url)) throw new Error("PAY_URL must start with http:// or https://");
  const headers = { "Idempotency-Key": storedKey(order, body), "Content-Type": "application/json" };
  const response = await pay(url, headers, body, Date.now() + DEADLINE_MS);
  // This request did not run, and no other key would. The request that did may have had another card or amount.
  if (response?.headers["idempotency-order-status"]) {
    console.log("Already completed:", response.status, response.body);
    process.exitCode = 11;
    return;
  }
  const result = response && resultOf(response);
  if (result === "succeeded" && Number(response.headers["idempotency-key-status"] ?? response.status) === 202) {
    console.log("Pending:", `${response.status} ${response.body}`);
    process.exitCode = 12;
    return;
  }
  const paid = result === "succeeded";
  const declined = result === "declined";
  console.log(paid ? "Paid:" : declined ? "Not paid:" : "Unknown:", response ? `${response.status} ${response.body}` : "no response");
  process.exitCode = paid ? 0 : declined ? 10 : 1;
}

module.exports = { TIMEOUT_MS, attemptSignal, main, retryDelay };
if (require.main === module) main(pay);
