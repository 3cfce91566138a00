// A replicated counter. Start it on three nodes: outrigger dev -- node counter.js
const { run, Refused } = require('./outrigger');

module.exports = run({
  state: 0,

  apply(command) {
    const sum = this.state + Number(command);
    if (command === '' || !Number.isSafeInteger(sum)) throw new Refused('not a number');
    return (this.state = sum);
  },

  query() {
    return this.state;
  },
});
