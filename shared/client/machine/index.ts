/** `synod/machine`. All that is exported here is promised to users, and described in docs/reference/package.md. */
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
