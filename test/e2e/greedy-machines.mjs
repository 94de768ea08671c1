/** State machines whose command N writes N thousand small rows. A question is answered with the number of commands. */
const COUNT = Buffer.from('count');

const greedy = {
  check: (command) => command,
  read: (_, rows) => rows.get(COUNT) ?? Buffer.from('0'),
  *apply(command, rows) {
    const count = Number(Buffer.from(greedy.read(command, rows)).toString());
    rows.set(COUNT, Buffer.from(String(count + 1)));
    const rowCount = 1_000 * Number(Buffer.from(command).toString());
    for (let row = 0; row < rowCount; row++) {
      rows.set(Buffer.from(`row ${row}`), command);
      if (row % 100 === 0) yield;
    }
    return command;
  },
};

export const machines = Object.fromEntries([...'abcdef', 'huge'].map((name) => [name, greedy]));
