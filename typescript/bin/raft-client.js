#!/usr/bin/env node

const { launch } = require('../src/launch.js');

// Also under npx, because any other name would run the command `outrigger`.
launch('raft-client');
