import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.CreateDelegationTokenOptions;
import org.apache.kafka.clients.admin.DescribeDelegationTokenOptions;
import org.apache.kafka.clients.admin.ExpireDelegationTokenOptions;
import org.apache.kafka.clients.admin.RenewDelegationTokenOptions;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.tools.AclCommand;
import org.apache.kafka.tools.ConfigCommand;
import org.apache.kafka.tools.DelegationTokenCommand;

/**
 * Adds users and tokens with Kafka's tools, and checks the rules of tokens. It passes with Apache Kafka too. The
 * argument is a port at which the super user admin logs in. The login of a token of alice is left in the file "token".
 */
public final class Tokens {
    private static final long DAY = Duration.ofDays(1).toMillis();
    private static final KafkaPrincipal ALICE = new KafkaPrincipal("User", "alice");
    private static String bootstrap;

    public static void main(String[] arguments) throws Exception {
        bootstrap = "127.0.0.1:" + arguments[0];
        Exit.setExitProcedure((code, message) -> check(0, code));
        for (String user : List.of("alice", "bob")) {
            ConfigCommand.main(line("admin", "--alter --user " + user + " --add-config SCRAM-SHA-256=[password=" + user + "]"));
        }
        DelegationTokenCommand.main(line("alice", "--create --max-life-time-period -1"));
        try (Admin admin = client(login("admin")); Admin alice = client(login("alice")); Admin bob = client(login("bob"))) {
            await(() -> tokens(alice).size() == 1);
            DelegationToken token = tokens(alice).get(0);
            check(DAY, token.tokenInfo().expiryTimestamp() - token.tokenInfo().issueTimestamp());
            check(7 * DAY, token.tokenInfo().maxTimestamp() - token.tokenInfo().issueTimestamp());
            DelegationTokenCommand.main(line("alice", "--renew --renew-time-period -1 --hmac " + token.hmacAsBase64String()));
            Files.writeString(Path.of("token"), login(token));

            check(0, tokens(bob).size());
            check(1, tokens(admin).size());
            check(List.of(), admin.describeDelegationToken(new DescribeDelegationTokenOptions().owners(List.of())).delegationTokens().get());
            refused("DelegationTokenOwnerMismatch", admin.expireDelegationToken(token.hmac()).expiryTimestamp());
            refused("DelegationTokenNotFound", alice.renewDelegationToken(new byte[64]).expiryTimestamp());
            refused("InvalidPrincipalType", create(alice, options().renewers(List.of(new KafkaPrincipal("Group", "g")))));
            try (Admin worker = client(login(token))) {
                refused("UnsupportedByAuthentication", create(worker, options()));
                refused("UnsupportedByAuthentication", worker.renewDelegationToken(token.hmac()).expiryTimestamp());
                refused("UnsupportedByAuthentication", worker.describeDelegationToken().delegationTokens());
            }
            aRenewerRenewsWithinTheLifetime(alice, bob);
            aTokenForAnotherOwnerNeedsARight(alice, bob);
        }
    }

    private static void aRenewerRenewsWithinTheLifetime(Admin alice, Admin bob) throws Exception {
        DelegationToken token = create(bob, options().renewers(List.of(ALICE)).maxLifetimeMs(DAY / 2)).get();
        await(() -> tokens(alice).size() == 2);
        var renewal = alice.renewDelegationToken(token.hmac(), new RenewDelegationTokenOptions().renewTimePeriodMs(DAY));
        check(token.tokenInfo().issueTimestamp() + DAY / 2, renewal.expiryTimestamp().get());
        // The token stays until the cluster finds it expired.
        alice.expireDelegationToken(token.hmac(), new ExpireDelegationTokenOptions().expiryTimePeriodMs(1)).expiryTimestamp().get();
        await(() -> tokens(bob).isEmpty());
    }

    private static void aTokenForAnotherOwnerNeedsARight(Admin alice, Admin bob) throws Exception {
        refused("DelegationTokenAuthorization", create(bob, options().owner(ALICE)));
        AclCommand.main(line("admin", "--add --allow-principal User:bob --operation CreateTokens --user-principal User:alice"));
        DelegationToken token = create(bob, options().owner(ALICE)).get();
        check("User:alice User:bob", token.tokenInfo().owner() + " " + token.tokenInfo().tokenRequester());
        await(() -> tokens(bob).size() == 1);
        refused("DelegationTokenOwnerMismatch", bob.renewDelegationToken(token.hmac()).expiryTimestamp());
        alice.expireDelegationToken(token.hmac()).expiryTimestamp().get();
        await(() -> tokens(bob).isEmpty());
        try (Admin worker = client(login(token))) {
            refused("SaslAuthentication", worker.listTopics().names());
        }
    }

    private static CreateDelegationTokenOptions options() {
        return new CreateDelegationTokenOptions();
    }

    private static KafkaFuture<DelegationToken> create(Admin client, CreateDelegationTokenOptions options) {
        return client.createDelegationToken(options).delegationToken();
    }

    private static List<DelegationToken> tokens(Admin client) throws Exception {
        return client.describeDelegationToken().delegationTokens().get();
    }

    private static String login(String user) {
        return "username=" + user + " password=" + user;
    }

    private static String login(DelegationToken token) {
        return "username=\"%s\" password=\"%s\" tokenauth=true".formatted(token.tokenInfo().tokenId(), token.hmacAsBase64String());
    }

    private static Admin client(String login) throws Exception {
        return Admin.create(Utils.loadProps(file(login)));
    }

    /** The command line of a tool that {@code user} runs. */
    private static String[] line(String user, String options) throws Exception {
        return (options + " --bootstrap-server " + bootstrap + " --command-config " + file(login(user))).split(" ");
    }

    private static String file(String login) throws Exception {
        return Files.writeString(Path.of("client.properties"), """
            bootstrap.servers=%s
            security.protocol=SASL_PLAINTEXT
            sasl.mechanism=SCRAM-SHA-256
            sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required %s;
            """.formatted(bootstrap, login)).toString();
    }

    private static void refused(String exception, KafkaFuture<?> outcome) throws Exception {
        try {
            check(exception, outcome.get());
        } catch (ExecutionException failure) {
            check(exception + "Exception", failure.getCause().getClass().getSimpleName());
        }
    }

    private static void await(Callable<Boolean> condition) throws Exception {
        Instant deadline = Instant.now().plusSeconds(30);
        while (!condition.call()) {
            check(true, Instant.now().isBefore(deadline));
        }
    }

    private static void check(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
    }
}
