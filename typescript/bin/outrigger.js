#!/usr/bin/env node

const { launch } = require('../src/launch.js');

launch(process.env.npm_command === 'exec' ? 'npx outrigger' : 'outrigger');
