#!/usr/bin/env node
/** Starts the built `synodctl`. */
import { load, refresh } from './load.mjs';

await refresh();
await load('services/cli/main.js');
