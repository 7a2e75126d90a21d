//! SASL: the mechanisms, and the conversation that carries them.
