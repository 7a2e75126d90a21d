export * from "ottla/bullmq";
