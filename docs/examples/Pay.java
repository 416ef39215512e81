import java.io.IOException;
import java.net.URI;
import java.net.http.*;
import java.time.*;
import java.util.*;

class Pay {
    static final HttpClient CLIENT = HttpClient.newHttpClient();

    public static void main(String[] arguments) throws Exception {
        var payment = "{\"amount\": 1200, \"currency\": \"EUR\", \"reference\": \"invoice-7\"}";
        var request = HttpRequest.newBuilder(URI.create("https://api.example.com/payments"))
            .header("Idempotency-Key", UUID.randomUUID().toString())
            .header("Content-Type", "application/json")
            .timeout(Duration.ofSeconds(10))
            .POST(HttpRequest.BodyPublishers.ofString(payment))
            .build();
        System.out.println(send(request).body());
    }

    static HttpResponse<String> send(HttpRequest request) throws IOException, InterruptedException {
        var deadline = Instant.now().plusSeconds(60);
        for (long pause = 250; ; pause = Math.min(2 * pause, 10_000)) {
            var wait = Duration.ofMillis((long) (Math.random() * pause));
            try {
                var response = CLIENT.send(request, HttpResponse.BodyHandlers.ofString());
                var headers = response.headers();
                var retry = headers.firstValue("x-should-retry").map(Boolean::valueOf)
                    .orElse(Set.of(429, 502, 503, 504).contains(response.statusCode()));
                var after = headers.firstValue("Retry-After").filter(it -> it.matches("\\d{1,9}"));
                wait = wait.plusSeconds(after.map(Long::valueOf).orElse(0L));
                if (!retry || Instant.now().plus(wait).isAfter(deadline)) return response;
            } catch (IOException error) {
                if (Instant.now().plus(wait).isAfter(deadline)) throw error;
            }
            Thread.sleep(wait.toMillis());
        }
    }
}
