/** Stands in for the console of `npm start`. It serves `Processes` without any view: `/kill/acceptor/1` answers with the paused and killed members. */
import { createServer } from 'node:http';
import { connectSupervisor } from '../../services/console/supervisor.ts';

const { processes, announce } = connectSupervisor(process);
const server = createServer(async ({ url }, response) => {
  const [, what, role, id] = url.split('/');
  if (what === 'crash') process.exit(1);
  try {
    await (what === 'revive' ? processes.revive(role, Number(id)) : processes.signal(role, Number(id), what));
    response.end(JSON.stringify(await processes.listFaulted()));
  } catch (error) {
    response.end(JSON.stringify(error.code));
  }
});
server.listen(0, '127.0.0.1', () => announce(`http://127.0.0.1:${server.address().port}/`));
process.on('disconnect', () => process.exit());
