//! Every popular client, each through a small program in its own language (`tests/clients`): they read each other's records, share topics
//! in groups, and find their committed offsets after every restart.

macro_rules! tests_of {
    ($story:ident: $($test:ident => $program:ident),+ $(,)?) => {
        mod $story {
            $(
                #[test]
                fn $test() {
                    super::$story(testkit::ClientProgram::$program);
                }
            )+
        }
    };
}

/// Generates one test for each client program from a function that takes a `ClientProgram`.
macro_rules! with_every_client {
    ($story:ident) => {
        tests_of! { $story:
            confluent_kafka => ConfluentKafka,
            confluent_kafka_of_debian => ConfluentKafkaOfDebian,
            kafka_python => KafkaPython,
            kafka_python_2 => KafkaPython2,
            aiokafka => Aiokafka,
            kafkajs => Kafkajs,
            franz_go => FranzGo,
            sarama => Sarama,
            java => Java,
            rdkafka => Rdkafka,
        }
    };
}

mod codecs;
mod consumer_groups;
mod groups;
mod kafkas_tools;
mod new_topics;
mod restarts;
mod static_members;
