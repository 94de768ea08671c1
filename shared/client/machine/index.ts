/** `synod/machine`. Everything exported here is public API, and is documented in docs/reference/package.md. */
export { defineMachine } from './define.ts';
export { testMachine } from './test-machine.ts';
export type { TestMachineOptions } from './test-machine.ts';
export type {
  CommandContext,
  CommandDefinition,
  Emitted,
  Machine,
  MachineClient,
  MachineDefinition,
  ReadonlyTable,
  ReadonlyTx,
  Schema,
  Table,
  Tx,
} from './types.ts';
