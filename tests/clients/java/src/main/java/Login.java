import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.security.scram.ScramLoginModule;
import org.apache.kafka.common.serialization.StringSerializer;

/** One line of the command {@code login}. */
record Login(
        String bootstrap, String authority, String mechanism, String user, String password, String endpoint, String value, long millis) {

    void write(String topic) throws Exception {
        try (var producer = new KafkaProducer<>(config(), new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(topic, value)).get();
            for (long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(millis); System.nanoTime() < end; ) {
                producer.send(new ProducerRecord<>(topic, value)).get();
            }
        }
    }

    Map<String, Object> config() {
        Map<String, Object> config = new HashMap<>();
        config.put("bootstrap.servers", bootstrap);
        config.put("security.protocol", authority == null ? "SASL_PLAINTEXT" : "SASL_SSL");
        config.put("ssl.truststore.type", "PEM");
        config.put("ssl.truststore.location", authority);
        config.put("sasl.mechanism", mechanism);
        if (mechanism.equals("OAUTHBEARER")) {
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", endpoint);
            config.put("sasl.jaas.config", OAuthBearerLoginModule.class.getName() + " required;");
            config.put("sasl.login.callback.handler.class", OAuthBearerLoginCallbackHandler.class);
            config.put("sasl.oauthbearer.token.endpoint.url", endpoint);
            config.put("sasl.oauthbearer.client.credentials.client.id", user);
            config.put("sasl.oauthbearer.client.credentials.client.secret", password);
        } else {
            Class<?> module = mechanism.equals("PLAIN") ? PlainLoginModule.class : ScramLoginModule.class;
            config.put("sasl.jaas.config", "%s required username=\"%s\" password=\"%s\";".formatted(module.getName(), user, password));
        }
        return config;
    }
}
