/** State machines whose commands hold so many MiB of the heap, which no estimate sees. A question is answered with the number of commands. */
const COUNT = Buffer.from('count');

const greedy = {
  check: (command) => command,
  read: (_, rows) => rows.get(COUNT) ?? Buffer.from('0'),
  *apply(command, rows) {
    const count = Number(Buffer.from(greedy.read(command, rows)).toString());
    rows.set(COUNT, Buffer.from(String(count + 1)));
    const held = [];
    while (held.length < 16 * Number(Buffer.from(command).toString())) {
      held.push(new Array(8_192).fill(0.5));
      yield;
    }
    return command;
  },
};

export const machines = { a: greedy, b: greedy, c: greedy, huge: greedy };
