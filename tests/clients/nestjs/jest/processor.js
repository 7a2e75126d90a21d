module.exports = async (job) => {
  await job.updateProgress(50);
  return { result: job.data * 2, parent: process.ppid };
};
