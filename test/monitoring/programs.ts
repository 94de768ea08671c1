/** Prometheus and promtool, as they are installed here. */
import { describe } from '@jest/globals';
import { HOW_TO_GET, findProgram } from '../../scripts/prometheus.ts';

export const [program = '', promtool = ''] = [findProgram('prometheus'), findProgram('promtool')];

const isMissing = program === '' || promtool === '';
if (isMissing && process.env['CI'] === 'true') throw new Error(`CI must have Prometheus. ${HOW_TO_GET}`);
if (isMissing) process.stderr.write(`Dashboards and rules are not tried: there is no Prometheus here. ${HOW_TO_GET}\n`);

/** Without them, these tests are left out. */
export const there = isMissing ? describe.skip : describe;
