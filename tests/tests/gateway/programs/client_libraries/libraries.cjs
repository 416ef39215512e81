// Sends a payment with a client library, and says how that ends.

const API = "https://api.example.com";
const timeout = 1000 * (process.env.TIMEOUT_S ?? 80);
const payment = { amount: 1200, currency: "eur" };
const headers = { "Idempotency-Key": crypto.randomUUID() };

const libraries = {
  stripe() {
    const { hostname: host, port } = new URL(API);
    const Stripe = require("stripe");
    return new Stripe("sk_test", { host, port, protocol: "http", timeout }).charges.create(payment);
  },
  openai() {
    const OpenAI = require("openai");
    const client = new OpenAI({ apiKey: "sk_test", baseURL: API, timeout });
    return client.post("/payments", { body: payment, headers });
  },
};

libraries["LIBRARY"]().then(
  (payment) => console.log("success:", payment),
  (error) => console.log("error:", error.message),
);
