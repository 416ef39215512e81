async function pay(payment, key = crypto.randomUUID()) {
  const deadline = Date.now() + 60_000;
  for (let pause = 250; ; pause = Math.min(2 * pause, 10_000)) {
    let wait = Math.random() * pause;
    try {
      const response = await fetch("https://api.example.com/payments", {
        method: "POST",
        headers: { "Content-Type": "application/json", "Idempotency-Key": key },
        body: JSON.stringify(payment),
        signal: AbortSignal.timeout(10_000),
      });
      const hint = response.headers.get("x-should-retry");
      const retry = hint ? hint === "true" : [429, 502, 503, 504].includes(response.status);
      wait += 1000 * (Number(response.headers.get("Retry-After")) || 0);
      if (!retry || Date.now() + wait > deadline) return response;
    } catch (error) {
      if (Date.now() + wait > deadline) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, wait));
  }
}
