// A Latchkey server and Envoys, with the configuration that `envoy-config` prints and Envoy's gRPC filters.
const { execFileSync, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { tmpdir } = require("node:os");
const { setTimeout: pause } = require("node:timers/promises");
const { descriptors } = require("./service.cjs");

const [latchkey, filter, envoy] = process.argv.slice(2);
const folder = fs.mkdtempSync(`${tmpdir()}/latchkey-grpc-`);
const env = {
  PATH: process.env.PATH,
  HOME: folder,
  LATCHKEY_LOG: "error",
  LATCHKEY_SECRET: "a-secret-for-tests-of-32-characters",
};
const children = [];

process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});
process.on("SIGTERM", () => process.exit(1));

// Returns the first result of `attempt` that is not false.
async function until(what, attempt) {
  for (const end = Date.now() + 120_000; Date.now() < end; await pause(100)) {
    const result = await attempt();
    if (result) return result;
  }
  throw new Error(`waited in vain for ${what}`);
}

async function freePort() {
  const server = net.createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

async function start(program, flags, readyUrl) {
  const child = spawn(program, flags, { env, cwd: folder, stdio: ["ignore", "ignore", "inherit"] });
  children.push(child);
  await until(program, () => {
    if (child.exitCode !== null) throw new Error(`${program} has ended with ${child.exitCode}`);
    return fetch(readyUrl).then((response) => response.ok, () => false);
  });
}

// Returns the server's address for gateways, and a function that asks its admin API.
async function startServer() {
  const [state, admin, metrics] = [await freePort(), await freePort(), await freePort()].map((it) => `127.0.0.1:${it}`);
  const listeners = ["--listen", state, "--admin-listen", admin, "--metrics-listen", metrics];
  await start(latchkey, ["serve", "--store", `sqlite:${folder}/state.sqlite`, ...listeners], `http://${state}/readyz`);
  const create = ["token", "create", "--name", "test", "--role", "operator", "--store", `sqlite:${folder}/state.sqlite`];
  const headers = { authorization: `Bearer ${execFileSync(latchkey, create, { env, stdio: "pipe", encoding: "utf8" }).trim()}` };
  return { state, api: async (path) => (await fetch(`http://${admin}/api/v1${path}`, { headers })).json() };
}

function httpFilter(name, message, fields = {}) {
  const type = `type.googleapis.com/envoy.extensions.filters.http.${name}.v3.${message}`;
  return JSON.stringify({ name, typed_config: { "@type": type, ...fields } });
}

// Returns the gateway's URL. Calls of the method `Down` go to a port where nothing listens.
async function startEnvoy({ rules, state, upstream, convertsStatus }) {
  const [port, admin] = [await freePort(), await freePort()];
  const config = {
    namespace: "grpc",
    secrets: [{ id: "1", env: "LATCHKEY_SECRET" }],
    state: { cluster: "latchkey", timeout_ms: 3000 },
    rules,
  };
  fs.writeFileSync(`${folder}/rules.json`, JSON.stringify(config));
  const addresses = ["--listen", `127.0.0.1:${port}`, "--upstream", `127.0.0.1:${upstream}`, "--state", state];
  const flags = ["envoy-config", "--config", "rules.json", "--filter", filter, ...addresses];
  const printed = execFileSync(latchkey, flags, { env, cwd: folder, stdio: "pipe", encoding: "utf8" });
  const bridges = [
    httpFilter("grpc_web", "GrpcWeb"),
    httpFilter("connect_grpc_bridge", "FilterConfig"),
    httpFilter("grpc_json_transcoder", "GrpcJsonTranscoder", {
      proto_descriptor_bin: Buffer.from(descriptors).toString("base64"),
      services: ["pay.Pay"],
      auto_mapping: true,
      convert_grpc_status: convertsStatus,
    }),
  ];
  const endpoint = { address: { socket_address: { address: "127.0.0.1", port_value: 1 } } };
  const down = { name: "down", load_assignment: { cluster_name: "down", endpoints: [{ lb_endpoints: [{ endpoint }] }] } };
  const downRoute = { match: { safe_regex: { regex: ".*/Down" } }, route: { cluster: "down" } };
  const before = (items) => (line, indent) => items.map((item) => `${indent}- ${item}\n`).join("") + line;
  const edited = printed
    .replace(/^( +)- name: envoy\.filters\.http\.router$/gm, before(bridges))
    .replace(/^( +)routes:$/gm, (line, indent) => `${line}\n${indent}- ${JSON.stringify(downRoute)}`)
    .replace(/^( +)- name: payments\b/m, before([JSON.stringify(down)]))
    // The service's cluster comes first.
    .replace("{ http_protocol_options: {} }", "{ http2_protocol_options: {} }")
    .replace("port_value: 9901", `port_value: ${admin}`);
  fs.writeFileSync(`${folder}/${port}.yaml`, edited);
  const envoyFlags = ["-c", `${port}.yaml`, "--concurrency", "1", "--use-dynamic-base-id", "--log-level", "error"];
  await start(envoy, envoyFlags, `http://127.0.0.1:${admin}/ready`);
  return `http://127.0.0.1:${port}`;
}

module.exports = { startEnvoy, startServer, until };
