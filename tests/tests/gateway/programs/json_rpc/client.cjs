// Sends calls with the library json-rpc-2.0, which finds the call of a response by its id.
// Each argument after the first two is one request: its key, and the id of each of its calls.
const { JSONRPCClient } = require("json-rpc-2.0");

const [url, apiKey, ...requests] = process.argv.slice(1);

const client = new JSONRPCClient(async (payload, key) => {
  const headers = { "content-type": "application/json", "idempotency-key": key, "x-api-key": apiKey };
  const response = await fetch(`${url}${key}`, { method: "POST", headers, body: JSON.stringify(payload) });
  const body = await response.json();
  if (!response.ok) throw new Error(body.code);
  client.receive(body);
});

async function main() {
  for (const request of requests) {
    const [key, ...ids] = JSON.parse(request);
    const calls = ids.map((id, order) => ({ jsonrpc: "2.0", id, method: "pay", params: { order } }));
    const responses = await client.timeout(20_000).requestAdvanced(calls.length > 1 ? calls : calls[0], key);
    console.log([responses].flat().map((it) => it.result ?? it.error.message).join());
  }
}

main();
