// Pays an order once, however often you start it. For Java 25 or later.
//
//     PAY_URL=... PAY_ORDER=/var/orders/7 PAY_BODY='{"order": "7", "amount": 1200}' java Pay.java
//
// Exit code 0: paid. 10: not paid, so use a new order. 11: another request has completed the order, so look it up.
// 12: pending, so the payment may still succeed or fail.
// Any other: unknown, so run it again with the same order.

import java.io.IOException;
import java.net.URI;
import java.net.http.*;
import java.nio.channels.FileChannel;
import java.nio.file.*;
import java.time.*;
import java.time.format.*;
import java.util.*;
import java.util.concurrent.*;

class Pay {
    static final long TIMEOUT_MS = 1000 * Long.parseLong(System.getenv().getOrDefault("PAY_TIMEOUT", "10")); // For one attempt.
    static final long DEADLINE_MS = 1000 * Long.parseLong(System.getenv().getOrDefault("PAY_DEADLINE", "60")); // For all attempts.
    static final long RETENTION_S = 23 * 3600; // Keep it below the rule's ttl_s. An expired key pays again.

    public static void main(String[] arguments) throws Exception {
        var body = Objects.requireNonNull(System.getenv("PAY_BODY"), "Set PAY_BODY");
        var request = HttpRequest.newBuilder(URI.create(System.getenv("PAY_URL")))
            .header("Idempotency-Key", storedKey(Path.of(System.getenv("PAY_ORDER")).toAbsolutePath(), body))
            .header("Content-Type", "application/json")
            .POST(HttpRequest.BodyPublishers.ofString(body))
            .build();
        var response = pay(HttpClient.newHttpClient(), request);
        // This request did not run, and no other key would. The request that did may have had another card or amount.
        if (response != null && response.headers().firstValue("Idempotency-Order-Status").isPresent()) {
            System.out.println("Already completed: " + response.statusCode() + " " + response.body());
            System.exit(11);
        }
        var result = response == null ? "unknown" : resultOf(response);
        var paid = result.equals("succeeded");
        var declined = result.equals("declined");
        var details = response == null ? "no response" : response.statusCode() + " " + response.body();
        if (paid && response.headers().firstValueAsLong("Idempotency-Key-Status").orElse(response.statusCode()) == 202) {
            System.out.println("Pending: " + details);
            System.exit(12);
        }
        System.out.println((paid ? "Paid: " : declined ? "Not paid: " : "Unknown: ") + details);
        System.exit(paid ? 0 : declined ? 10 : 1);
    }

    /** Returns "succeeded" or "declined". Any other value means that the order may be paid. */
    static String resultOf(HttpResponse<String> response) {
        // The headers count before the status, because even a 2xx or a 402 can leave the result open.
        var hint = response.headers().firstValue("x-should-retry").orElse("");
        var standing = response.headers().firstValue("Idempotency-Key-Standing").orElse("");
        var ok = response.statusCode() / 100 == 2;
        if (hint.equals("true")) return "unknown";
        // With idempotency-key-reused, the standing is that of another request.
        if (!standing.isEmpty()) return ok || response.body().contains("idempotency-replay-unavailable") ? standing : "unknown";
        if (ok) return "succeeded";
        // Without a standing, only the service can decline. A 401 says nothing about earlier attempts.
        return Set.of(400, 402, 422).contains(response.statusCode()) && hint.isEmpty() ? "declined" : "unknown";
    }

    /** Stores the order with a new key, unless it exists. In a database, insert a row with a unique order id. */
    static String storedKey(Path order, String body) throws IOException {
        var draft = Files.createTempFile(order.getParent(), "draft", null);
        var now = Instant.now().getEpochSecond();
        try {
            Files.writeString(draft, UUID.randomUUID() + "\n" + now + "\n" + body, StandardOpenOption.SYNC);
            // A link appears whole or not at all, and the first process wins.
            Files.createLink(order, draft);
        } catch (FileAlreadyExistsException exists) {
            // The stored key counts.
        } finally {
            Files.delete(draft);
        }
        try (var folder = FileChannel.open(order.getParent())) {
            folder.force(true);
        }
        var stored = Files.readString(order).split("\n", 3);
        System.err.println("Idempotency-Key: " + stored[0]);
        if (!stored[2].equals(body) || now - Long.parseLong(stored[1]) > RETENTION_S) {
            throw new IOException("The order has another body, or is too old. Check whether it is paid");
        }
        return stored[0];
    }

    /** Returns the last response, or null if it got lost. */
    static HttpResponse<String> pay(HttpClient client, HttpRequest request) throws InterruptedException {
        var deadline = System.currentTimeMillis() + DEADLINE_MS;
        for (long pause = 250; ; pause = Math.min(2 * pause, 10_000)) {
            HttpResponse<String> response = null;
            var wait = Math.random() * pause;
            // The request's own timeout ends with the headers, so it never ends a response that trickles.
            var attempt = client.sendAsync(request, HttpResponse.BodyHandlers.ofString());
            try {
                response = attempt.get(Math.min(TIMEOUT_MS, deadline - System.currentTimeMillis()), TimeUnit.MILLISECONDS);
                var retry = response.headers().firstValue("x-should-retry").map("true"::equals)
                    .orElse(Set.of(429, 502, 503, 504).contains(response.statusCode()));
                if (!retry) return response;
                wait += response.headers().firstValue("Retry-After").map(Pay::retryAfterMs).orElse(0.0);
            } catch (ExecutionException | TimeoutException error) {
                attempt.cancel(true);
                System.err.println("No complete response: " + error);
            }
            if (System.currentTimeMillis() + wait >= deadline) return response;
            Thread.sleep((long) Math.ceil(wait));
        }
    }

    static double retryAfterMs(String value) {
        if (value.matches("\\d+")) return 1000 * Double.parseDouble(value);
        try {
            var date = DateTimeFormatter.RFC_1123_DATE_TIME.parse(value, Instant::from);
            return Math.max(0, date.toEpochMilli() - System.currentTimeMillis());
        } catch (DateTimeParseException invalid) {
            return 0;
        }
    }
}
