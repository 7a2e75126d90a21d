module.exports = require("ottla/bullmq");
