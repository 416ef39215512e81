// The shop of run.py, in Spring Boot.

import jakarta.servlet.http.HttpServletRequest;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.jdbc.DataSourceBuilder;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.server.ResponseStatusException;

@Configuration
@EnableAutoConfiguration
public class SpringShop {
    // SNIPPET

    @Bean
    FilterRegistrationBean<Rollbacks> otherRoutes() {
        var registration = new FilterRegistrationBean<Rollbacks>(new Rollbacks() {
            @Override
            protected boolean shouldNotFilter(HttpServletRequest request) {
                return request.getRequestURI().equals("/pay/unmarked");
            }
        });
        registration.addUrlPatterns("/pay/*");
        return registration;
    }

    @Bean
    DataSource dataSource() {
        String url = System.getenv("DATABASE_URL").replace("postgres://postgres@", "jdbc:postgresql://");
        return Rollbacks.watched(DataSourceBuilder.create().url(url).username("postgres").build());
    }

    interface Work {
        void run() throws Exception;
    }

    @Component
    public static class Transactions {
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void run(Work work) throws Exception {
            work.run();
        }

        @Transactional(propagation = Propagation.NESTED)
        public void savepoint(Work work) throws Exception {
            work.run();
        }
    }

    @RestController
    @ResponseStatus(HttpStatus.CREATED)
    public static class Payments {
        @Autowired JdbcTemplate database;
        @Autowired Transactions transactions;

        void book(String name, int amount) {
            database.update("INSERT INTO payments VALUES (?, ?)", name, amount);
        }

        @PostMapping("/payments")
        void charge(@RequestParam("amount") String amount) throws Exception {
            transactions.run(() -> {
                book(null, Integer.parseInt(amount));
                Rollbacks.cannotRollBack();
                Files.writeString(Path.of(System.getenv("CHARGES")), amount + "\n", StandardOpenOption.APPEND);
                if (amount.equals("13")) throw new IllegalStateException("The provider's response is lost");
            });
        }

        @PostMapping("/pay/{name}")
        void pay(@PathVariable("name") String name, @RequestParam("amount") String amount) throws Exception {
            if (name.equals("earlier-transaction")) transactions.run(() -> book(name, 1));
            try {
                transactions.run(() -> work(name, amount));
            } finally {
                if (name.equals("write-after-rollback")) book(name, 1);
            }
            if (name.equals("failing-hook")) transactions.run(() -> book(name, 40001));
            Integer.parseInt(amount);
        }

        void work(String name, String amount) throws Exception {
            switch (name) {
                case "savepoint" -> transactions.savepoint(() -> book(name, 1));
                case "other-connection" -> transactions.run(() -> book(name, 1));
                case "declared" -> Rollbacks.cannotRollBack();
                case "provider" -> {
                    Rollbacks.cannotRollBack();
                    URI.create(System.getenv("PROVIDER_URL") + name).toURL().openStream().close();
                }
                default -> book(name, 1);
            }
            if (name.equals("validated") && !amount.matches("\\d+")) throw new ResponseStatusException(HttpStatus.BAD_REQUEST);
            if (name.equals("sql-commit")) database.execute("SELECT 1; COMMIT");
            if (!name.equals("after-commit") && Integer.parseInt(amount) > 9999) book(name, Integer.parseInt(amount));
        }
    }

    public static void main(String[] arguments) {
        SpringApplication.run(SpringShop.class, "--server.address=127.0.0.1", "--server.port=" + System.getenv("PORT"));
    }
}
