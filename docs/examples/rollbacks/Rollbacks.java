// For Spring MVC: tells Latchkey that a request which failed and was rolled back is safe to retry.
//
// The rule: an error gets the header only if the request's transaction was rolled back, and the request did
// nothing that a rollback leaves behind. Without the header, the outcome stays unknown.

import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.servlet.http.HttpServletResponseWrapper;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HashSet;
import java.util.Set;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.web.filter.OncePerRequestFilter;

public class Rollbacks extends OncePerRequestFilter {
    // Other statements may commit, as COMMIT does, or CREATE TABLE in MySQL.
    private static final Pattern UNDOABLE = Pattern.compile("(?i)\\s*(SELECT|INSERT|UPDATE|DELETE|WITH)\\b[^;]*");
    // Postgres has refused the commit. One that fails for another reason may have succeeded.
    private static final Pattern REFUSED = Pattern.compile("23...|40001|40P01");
    private static final ThreadLocal<Watch> CURRENT = ThreadLocal.withInitial(Watch::new);

    private static class Watch {
        final Set<Connection> openTransactions = new HashSet<>();
        boolean rolledBack;
        boolean inDoubt;
        boolean inRequest;
    }

    /** Call this before anything that a rollback does not undo, such as a call to a provider. */
    public static void cannotRollBack() {
        CURRENT.get().inDoubt = true;
    }

    /** Wrap each of your data sources in this. */
    public static DataSource watched(DataSource source) {
        return new DelegatingDataSource(source) {
            @Override
            public Connection getConnection() throws SQLException {
                Connection connection = super.getConnection();
                if (!CURRENT.get().inRequest) return connection;
                return (Connection) Proxy.newProxyInstance(Rollbacks.class.getClassLoader(), new Class<?>[] {Connection.class},
                    (proxy, method, args) -> method.getName().equals("equals") ? proxy == args[0] : call(connection, method, args));
            }
        };
    }

    private static Object call(Connection connection, Method method, Object[] args) throws Throwable {
        Watch watch = CURRENT.get();
        String name = method.getName();
        if (name.equals("prepareStatement")) {
            watch.openTransactions.add(connection);
            if (connection.getAutoCommit() || !UNDOABLE.matcher((String) args[0]).matches()) cannotRollBack();
        }
        // The SQL of these statements cannot be seen here.
        if (name.equals("createStatement") || name.equals("prepareCall")) cannotRollBack();
        if (name.equals("setAutoCommit") && watch.openTransactions.contains(connection)) cannotRollBack();
        boolean isRollback = name.equals("rollback") && args == null;
        try {
            Object result = method.invoke(connection, args);
            if (name.equals("commit")) cannotRollBack();
            return result;
        } catch (InvocationTargetException failure) {
            boolean isRefused = failure.getCause() instanceof SQLException error && REFUSED.matcher("" + error.getSQLState()).matches();
            isRollback = name.equals("commit") && isRefused;
            if (name.equals("commit") && !isRefused) cannotRollBack();
            throw failure.getCause();
        } finally {
            if (isRollback) {
                watch.openTransactions.remove(connection);
                watch.rolledBack = true;
            }
        }
    }

    private static void mark(HttpServletResponse response, int status) {
        Watch watch = CURRENT.get();
        if (status >= 400 && watch.rolledBack && watch.openTransactions.isEmpty() && !watch.inDoubt) {
            response.setHeader("Idempotency-Outcome", "not_done");
        }
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        CURRENT.remove();
        CURRENT.get().inRequest = true;
        try {
            // An @ExceptionHandler sends its response before the chain returns.
            chain.doFilter(request, new HttpServletResponseWrapper(response) {
                @Override
                public void setStatus(int status) {
                    mark(response, status);
                    super.setStatus(status);
                }

                @Override
                public void sendError(int status) throws IOException {
                    sendError(status, null);
                }

                @Override
                public void sendError(int status, String message) throws IOException {
                    mark(response, status);
                    super.sendError(status, message);
                }
            });
        } catch (ServletException | RuntimeException error) {
            mark(response, 500);
            throw error;
        } finally {
            CURRENT.remove();
        }
    }
}
