//! Every client reads across the producer reset of a promotion.
