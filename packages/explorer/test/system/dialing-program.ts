/** Sends a word to each HOST:PORT of its arguments, prints the answers or error codes in one line, and exits. */
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';

async function answerOf(address: string): Promise<string | undefined> {
  const [host = '', port] = address.split(':');
  try {
    const socket = connect({ host, port: Number(port) }, () => socket.end('ping'));
    return await text(socket);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}

const answers = await Promise.all(process.argv.slice(2).map(answerOf));
process.stdout.write(`${answers.join(', ')}\n`);
