/** A Pod as the API server of Kubernetes stores it, by the field numbers of its `generated.proto`. */
import { BinaryWriter } from '@bufbuild/protobuf/wire';

type Part = readonly [number, string | number | Uint8Array];

export function message(...parts: Part[]): Uint8Array {
  const writer = new BinaryWriter();
  for (const [number, value] of parts)
    if (typeof value === 'number') writer.uint32(number << 3).int64(value);
    else writer.uint32((number << 3) | 2).bytes(Buffer.from(value));
  return writer.finish();
}

export function enveloped(object: Uint8Array): Buffer {
  const envelope = message([1, message([1, 'v1'], [2, 'Pod'])], [2, object], [3, ''], [4, '']);
  return Buffer.concat([Buffer.from('k8s\0'), envelope]);
}

const metadata = message(
  [1, 'web-0'],
  [2, ''],
  [3, 'shop'],
  [8, message([1, 1_700_000_000], [2, 0])],
  [11, message([1, 'app'], [2, 'web'])],
  [11, message([1, 'tier'], [2, 'front'])],
);
const spec = message([2, message([1, 'web'], [2, 'nginx:1.27'])], [3, 'Always'], [4, 30]);

export const POD = enveloped(message([1, metadata], [2, spec], [3, message([1, 'Running'])]));
