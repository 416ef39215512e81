// Usage: node calls.cjs LATCHKEY FILTER ENVOY, with the folder of `cargo xtask tool grpc` in NODE_PATH.
const assert = require("node:assert/strict");
const { status: Code } = require("@grpc/grpc-js");
const clients = require("./clients.cjs");
const { startEnvoy, startServer, until } = require("./gateway.cjs");
const { Service } = require("./service.cjs");

// What a retry gets after each code, if the rule holds unknown outcomes. Under `reexecute`, "held" runs again.
const RETRY_GETS = {
  replay: ["OK", "INVALID_ARGUMENT", "NOT_FOUND", "ALREADY_EXISTS", "FAILED_PRECONDITION", "OUT_OF_RANGE", "ABORTED", "UNIMPLEMENTED"],
  run: ["UNAUTHENTICATED", "PERMISSION_DENIED"],
  held: ["UNAVAILABLE", "RESOURCE_EXHAUSTED", "CANCELLED", "DEADLINE_EXCEEDED", "UNKNOWN", "INTERNAL", "DATA_LOSS"],
};

const API_KEY = { "x-api-key": "acme-demo-key" };
const ATTACHED = { execute: { mode: "attached" } };
const REEXECUTE = { on_ambiguous: "reexecute" };

const rule = (method, fields) => ({
  name: method.toLowerCase(),
  paths: [`/pay.Pay/${method}`, `/pay.Streamed/${method}`],
  client: { header: "x-client-id" },
  execute: { cluster: "latchkey_execute" },
  lease_ms: 30_000,
  on_ambiguous: "hold",
  on_conflict: { reject: {} },
  retry: { budget: { min_per_s: 10_000 }, client_budget: null },
  ...fields,
});

const rules = (mode) => [
  rule("Hold"),
  rule("Reexecute", REEXECUTE),
  rule("AttachedHold", ATTACHED),
  rule("AttachedReexecute", { ...ATTACHED, ...REEXECUTE }),
  rule("Wait", { on_conflict: { wait: { timeout_ms: 60_000 } } }),
  rule("NoBodies", { ...ATTACHED, store: { response_body_max_bytes: 0 } }),
  // The two gateways have different ports.
  rule("Observe", { mode, fingerprint: { host: "ignore" } }),
  rule("Down", ATTACHED),
];

const service = new Service();
let orders = 0;
let failures = 0;

// A payment with a new key. `retry` sends it until the gateway no longer asks for patience.
function payment(client, url, method, fields = {}) {
  const order = `order-${++orders}`;
  const headers = { ...API_KEY, "idempotency-key": `key-of-${order}` };
  const send = ({ timeoutMs, to = url, ...changed } = {}) =>
    client(to, method, { order, ...fields, ...changed }, { ...headers }, timeoutMs);
  const retry = (options) => until(`a result for ${order}`, async () => {
    const result = await send(options);
    return !(result.code === Code.UNAVAILABLE && result.message.startsWith("idempotency-")) && result;
  });
  return { order, send, retry, runs: () => service.runs(order).length };
}

function assertError(result, code, kind) {
  assert.deepEqual([result.code, result.message?.split(": ")[0]], [code, `idempotency-${kind}`]);
}

async function check(name, test) {
  try {
    await test();
    console.log(`ok ${name}`);
  } catch (error) {
    failures += 1;
    console.log(`FAILED ${name}: ${error.message}`);
  }
}

async function followsTable(client, url, method, name, retryGets, late) {
  const { retry, runs } = payment(client, url, method, { code: Code[name], late });
  const first = await retry();
  assert.equal(first.code, Code[name], `${name}: ${first.message}`);
  const second = await retry();
  if (retryGets === "replay") {
    assert.deepEqual([name, second, runs()], [name, first, 1]);
  } else if (retryGets === "run" || method.endsWith("Reexecute")) {
    assert.deepEqual([name, second, runs()], [name, { code: 0, run: 2 }, 2]);
  } else {
    assertError(second, Code.FAILED_PRECONDITION, "outcome-unknown");
    assert.equal(runs(), 1, name);
  }
}

async function checkClient(name, client, url) {
  for (const method of ["Hold", "Reexecute", "AttachedHold", "AttachedReexecute"]) {
    for (const late of [false, true]) {
      await check(`${name}: each code follows the table (${method}, ${late ? "after" : "in"} the headers)`, () =>
        Promise.all(Object.entries(RETRY_GETS).flatMap(([retryGets, codes]) =>
          codes.map((code) => followsTable(client, url, method, code, retryGets, late)))));
    }
  }

  for (const method of ["Hold", "AttachedHold", "Wait"]) {
    await check(`${name}: a duplicate of a running call ends with its result (${method})`, async () => {
      const { order, send, retry, runs } = payment(client, url, method, { slow: true });
      const first = retry();
      await service.started(order);
      if (method !== "Wait") assertError(await send(), Code.UNAVAILABLE, "request-in-progress");
      const duplicate = method === "Wait" ? send() : retry();
      // This call overtakes the duplicate only if the machine is busy, and the result is the same then.
      await payment(client, url, method).retry();
      service.finish(order);
      assert.deepEqual([await first, await duplicate, runs()], [{ code: 0, run: 1 }, { code: 0, run: 1 }, 1]);
    });
  }

  await check(`${name}: a deadline does not cancel a detached call`, async () => {
    const { order, send, retry, runs } = payment(client, url, "Hold", { slow: true });
    assert.equal((await send({ timeoutMs: 700 })).code, Code.DEADLINE_EXCEEDED);
    const second = retry({ timeoutMs: 100_000 });
    await service.started(order);
    const [call] = service.runs(order);
    const seen = [call.getDeadline(), call.cancelled];
    service.finish(order);
    assert.deepEqual([seen, await second, runs()], [[Infinity, false], { code: 0, run: 1 }, 1]);
  });

  await check(`${name}: the library reads the gateway's errors`, async () => {
    assertError(await client(url, "Hold", {}, { ...API_KEY }), Code.INVALID_ARGUMENT, "key-missing");
    const { send, retry } = payment(client, url, "Hold");
    await retry();
    const reused = await send({ late: true });
    assertError(reused, Code.INVALID_ARGUMENT, "key-reused");
    if (name.startsWith("grpc-web")) assert.equal(reused.pushback, "-1");
    const down = await payment(client, url, "Down").send();
    assertError(down, Code.UNAVAILABLE, "upstream-unavailable");
    if (name.startsWith("grpc-web")) assert.match(down.pushback, /^\d+000$/);
  });

  await check(`${name}: a rule that stores no bodies still reads the last frame`, () =>
    followsTable(client, url, "NoBodies", "UNAUTHENTICATED", "run", true));
}

async function checkTranscoder(name, url) {
  const json = async (to, method, charge, headers) => {
    const options = { method: "POST", headers: { ...headers, "content-type": "application/json" } };
    return (await fetch(`${to}/pay.Pay/${method}`, { ...options, body: JSON.stringify(charge) })).status;
  };
  for (const method of ["Hold", "AttachedHold"]) {
    await check(`${name}: RESOURCE_EXHAUSTED is unknown (${method})`, async () => {
      const { send, runs } = payment(json, url, method, { code: Code.RESOURCE_EXHAUSTED });
      assert.deepEqual([[await send(), await send()], runs()], [[429, 409], 1]);
    });
  }
}

async function checkObserving(observing, enforcing, api) {
  await check("after a switch to enforce, only an observed call that has failed runs again", async () => {
    const all = (fields) => Object.values(clients).map((client) => payment(client, observing, "Observe", fields));
    const failed = [false, true].flatMap((late) => all({ code: Code.UNAUTHENTICATED, late }));
    const paid = all({});
    await Promise.all([...failed, ...paid].map(({ send }) => send()));
    const count = failed.length + paid.length;
    await until("the observations", async () => (await api("/observations")).day.requests === count);
    for (const { retry } of failed) assert.deepEqual(await retry({ to: enforcing }), { code: 0, run: 2 });
    for (const { retry } of paid) {
      assertError(await retry({ to: enforcing }), Code.FAILED_PRECONDITION, "replay-unavailable");
    }
  });
}

async function main() {
  const upstream = await service.start();
  const { state, api } = await startServer();
  const [url, enforcing] = await Promise.all([
    startEnvoy({ rules: rules("observe"), state, upstream, convertsStatus: false }),
    startEnvoy({ rules: rules("enforce"), state, upstream, convertsStatus: true }),
  ]);
  await Promise.all(Object.entries(clients).map(([name, client]) => checkClient(name, client, url)));
  await checkTranscoder("transcoder", url);
  await checkTranscoder("transcoder with convert_grpc_status", enforcing);
  await checkObserving(url, enforcing, api);
  process.exit(failures === 0 ? 0 : 1);
}

setTimeout(() => {
  console.log("FAILED: a call has not ended");
  process.exit(1);
}, 600_000);
main();
