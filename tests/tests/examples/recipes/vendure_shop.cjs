// Vendure with one product. Only the payment handler is ours.

process.env.VENDURE_DISABLE_TELEMETRY = "true";
const vendure = require("@vendure/core");

const bank = new vendure.PaymentMethodHandler({
  code: "bank",
  description: [],
  args: {},
  async createPayment(_context, _order, amount, _arguments, { card }) {
    const { ok } = await fetch(process.env.BANK_URL + card);
    return { amount, state: ok ? "Settled" : "Declined" };
  },
  settlePayment: () => ({ success: true }),
});

async function populate(app) {
  await app.get(vendure.Populator).populateInitialData({
    defaultLanguage: "en",
    defaultZone: "Europe",
    countries: [{ name: "United Kingdom", code: "GB", zone: "Europe" }],
    taxRates: [{ name: "Standard", percentage: 20 }],
    shippingMethods: [{ name: "Post", price: 500 }],
    paymentMethods: [{ name: "bank", handler: { code: "bank", arguments: [] } }],
    collections: [],
  });
  const context = await app.get(vendure.RequestContextService).create({ apiType: "admin" });
  const translations = [{ languageCode: "en", name: "Book", slug: "book", description: "" }];
  const product = await app.get(vendure.ProductService).create(context, { translations });
  const variant = { productId: product.id, sku: "book", price: 1200, trackInventory: "FALSE", translations };
  await app.get(vendure.ProductVariantService).create(context, [variant]);
}

async function main() {
  const isFirstStart = !process.env.RESTARTED;
  const app = await vendure.bootstrap({
    apiOptions: { hostname: "127.0.0.1", port: Number(process.env.PORT) },
    defaultChannelToken: "__default_channel__",
    authOptions: { tokenMethod: ["cookie", "bearer"], cookieOptions: { secret: "survives a restart" } },
    // The variables PGHOST, PGPORT and PGUSER have the rest.
    dbConnectionOptions: { type: "postgres", database: "postgres", synchronize: isFirstStart },
    paymentOptions: { paymentMethodHandlers: [bank] },
  });
  if (isFirstStart) await populate(app);
  console.log(`Listening on ${app.getHttpServer().address().port}.`);
}

main();
