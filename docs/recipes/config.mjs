// Configuration with a watch. Every process follows one key, and applies a change without a restart.
//
//   node docs/recipes/config.mjs
//   synodctl kv put shop/config '{"discount":10}'
import { connect } from 'synod/client';

// All settings are in one key, so nobody sees half of a change.
const KEY = 'shop/config';
const DEFAULTS = { open: true, discount: 0 };

const synod = connect();
let config = DEFAULTS;

// `latest` gives the present value, then each newer one. A `get` and then a `watch` would miss a change between the two.
for await (const stored of synod.latest(KEY)) {
  try {
    config = stored === undefined ? DEFAULTS : parse(stored.text);
    console.log(`using ${JSON.stringify(config)}`);
  } catch (error) {
    // A typing error reaches all processes at once. It must not stop them.
    console.log(`keeping ${JSON.stringify(config)}: ${error.message}`);
  }
}

function parse(text) {
  const given = JSON.parse(text);
  if (given?.constructor !== Object) throw new Error('the value must be a JSON object');
  const { open, discount, ...others } = { ...DEFAULTS, ...given };
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw new Error(`there is no setting "${unknown}"`);
  if (typeof open !== 'boolean') throw new Error('open must be true or false');
  if (typeof discount !== 'number' || discount < 0 || discount > 50) throw new Error('discount must be 0 to 50');
  return { open, discount };
}
