// A gRPC service that takes payments, and fails as each request asks.
const { EventEmitter, once } = require("node:events");
const grpc = require("@grpc/grpc-js");
const { create, createFileRegistry, fromBinary, fromJson, toBinary } = require("@bufbuild/protobuf");
const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");

// All methods do the same. Each has its own rule in the gateway.
const METHODS = ["Hold", "Reexecute", "AttachedHold", "AttachedReexecute", "Wait", "NoBodies", "Observe", "Down"];

const field = (name, number, type) => ({ name, jsonName: name, number, type, label: "LABEL_OPTIONAL" });
const types = { inputType: ".pay.Charge", outputType: ".pay.Receipt" };
const files = fromJson(FileDescriptorSetSchema, {
  file: [{
    name: "pay.proto",
    package: "pay",
    syntax: "proto3",
    messageType: [
      {
        name: "Charge",
        field: [
          field("order", 1, "TYPE_STRING"),
          // The status of the order's first run. Later runs succeed.
          field("code", 2, "TYPE_INT32"),
          // Whether headers come before a failure, which then ends up in the last frame.
          field("late", 3, "TYPE_BOOL"),
          // Whether the run waits for `finish`.
          field("slow", 4, "TYPE_BOOL"),
        ],
      },
      { name: "Receipt", field: [field("run", 1, "TYPE_INT32")] },
    ],
    service: [
      { name: "Pay", method: METHODS.map((name) => ({ name, ...types })) },
      // A unary call and a stream of one message are the same to a gRPC server.
      { name: "Streamed", method: METHODS.map((name) => ({ name, ...types, serverStreaming: true })) },
    ],
  }],
});
const registry = createFileRegistry(files);
const [Charge, Receipt] = ["pay.Charge", "pay.Receipt"].map((name) => registry.getMessage(name));

class Service {
  #runs = new Map();
  #events = new EventEmitter();
  #server = new grpc.Server();

  // Returns the port.
  start() {
    for (const path of METHODS.flatMap((name) => [`/pay.Pay/${name}`, `/pay.Streamed/${name}`])) {
      const write = (receipt) => Buffer.from(toBinary(Receipt, create(Receipt, receipt)));
      const read = (bytes) => fromBinary(Charge, bytes);
      this.#server.register(path, (call, respond) => this.#charge(call, respond), write, read, "unary");
    }
    return new Promise((resolve, reject) => {
      const credentials = grpc.ServerCredentials.createInsecure();
      this.#server.bindAsync("127.0.0.1:0", credentials, (error, port) => (error ? reject(error) : resolve(port)));
    });
  }

  async #charge(call, respond) {
    const { order, code, late, slow } = call.request;
    const runs = [...this.runs(order), call];
    this.#runs.set(order, runs);
    this.#events.emit(`started ${order}`);
    if (slow) await once(this.#events, `finish ${order}`);
    if (late) call.sendMetadata(new grpc.Metadata());
    if (code !== 0 && runs.length === 1) respond({ code, details: "from the service" });
    else respond(null, { run: runs.length });
  }

  runs(order) {
    return this.#runs.get(order) ?? [];
  }

  async started(order) {
    if (this.runs(order).length === 0) await once(this.#events, `started ${order}`);
  }

  finish(order) {
    this.#events.emit(`finish ${order}`);
  }
}

module.exports = { Charge, Receipt, Service, registry, descriptors: toBinary(FileDescriptorSetSchema, files) };
