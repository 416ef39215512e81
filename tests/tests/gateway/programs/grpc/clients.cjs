// Each client returns `{ code, message }` for an error, and `{ code: 0, run }` for a receipt.
globalThis.XMLHttpRequest = require("xhr2");
const { create, fromBinary, toBinary } = require("@bufbuild/protobuf");
const { createClient } = require("@connectrpc/connect");
const { createConnectTransport, createGrpcWebTransport } = require("@connectrpc/connect-web");
const { GrpcWebClientBase, MethodDescriptor } = require("grpc-web");
const { Charge, Receipt, registry } = require("./service.cjs");

const grpcWeb = (format) => (url, method, charge, headers, timeoutMs) => {
  const path = `/pay.Pay/${method}`;
  const write = (message) => toBinary(Charge, create(Charge, message));
  const descriptor = new MethodDescriptor(path, "unary", Object, Object, write, (bytes) => fromBinary(Receipt, bytes));
  const metadata = timeoutMs ? { ...headers, deadline: String(Date.now() + timeoutMs) } : headers;
  return new GrpcWebClientBase({ format }).unaryCall(url + path, charge, metadata, descriptor).then(
    ({ run }) => ({ code: 0, run }),
    ({ code, message, metadata }) => ({ code, message, pushback: metadata?.["grpc-retry-pushback-ms"] }),
  );
};

const connect = (createTransport, service) => async (baseUrl, method, charge, headers, timeoutMs) => {
  const client = createClient(registry.getService(service), createTransport({ baseUrl, useBinaryFormat: true }));
  try {
    const response = client[method[0].toLowerCase() + method.slice(1)](charge, { headers, timeoutMs });
    const receipts = Symbol.asyncIterator in response ? await Array.fromAsync(response) : [await response];
    return { code: 0, run: receipts[0].run };
  } catch ({ code, rawMessage }) {
    return { code, message: rawMessage };
  }
};

module.exports = {
  "grpc-web, binary": grpcWeb("binary"),
  "grpc-web, text": grpcWeb("text"),
  "Connect over gRPC-Web": connect(createGrpcWebTransport, "pay.Pay"),
  "Connect, unary": connect(createConnectTransport, "pay.Pay"),
  "Connect, streaming": connect(createConnectTransport, "pay.Streamed"),
};
