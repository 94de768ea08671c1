/** A pool of gRPC connections to the other acceptors, in any configuration. */
import type { Named, Peer } from '#shared/reconfiguration/peer.ts';
import { CALL_MS } from '#shared/reconfiguration/peer.ts';
import type { Method } from '#shared/rpc/methods.ts';
import { FOR_VALUES } from '#shared/rpc/tuning.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts } from '#shared/host/member.ts';
import { bytesOf, INCARNATION_BYTES, writeBallot } from '#shared/wire/codec/fields.ts';
import { headerIn, writeHeader } from '#shared/wire/codec/header.ts';
import { readIntroduceResponse, writeIntroduction } from '#shared/wire/codec/introduction.ts';
import {
  readExchanged,
  readHandedOver,
  readListed,
  readRegister,
  writeExchange,
  writeSuccessor,
} from '#shared/wire/codec/succession.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { ConfigurationServiceService as Service } from '#shared/wire/gen/synod/v1/configuration_service.ts';

/** A connection that has not been used for this many milliseconds is closed. */
const UNUSED_MS = 120_000;
/**
 * Shorter idle limit, in milliseconds, for a connection that is not established. Former members are polled every 5 s,
 * and a slow attempt to connect to one must survive until the next poll.
 */
const UNCONNECTED_MS = 7_000;

export class Peers {
  readonly #host: MemberPorts;
  /** Keyed by `id@address`. */
  readonly #members = new Map<string, { readonly member: Member; usedAt: number }>();
  #isClosed = false;

  constructor(host: MemberPorts) {
    this.#host = host;
  }

  member(acceptor: number, address: string): Member {
    const key = `${acceptor}@${address}`;
    const known = this.#members.get(key) ?? {
      member: new Member('acceptor', acceptor, address, this.#host, FOR_VALUES),
      usedAt: 0,
    };
    known.usedAt = this.#host.clock.now();
    this.#members.set(key, known);
    if (this.#isClosed) known.member.close();
    return known.member;
  }

  peer(acceptor: number, address: string): Peer {
    const member = this.member(acceptor, address);
    const header = writeHeader(this.#host.header);
    return {
      introduce: (configuration: Named, introduction) => {
        const request = {
          header: writeHeader(headerIn(this.#host.header, configuration)),
          introduction: writeIntroduction(introduction),
        };
        return call(member, AcceptorServiceService.introduce, request, CALL_MS.introduce, (response) => {
          const answer = readIntroduceResponse(response);
          requireId(member, answer.introduction.acceptor);
          return answer;
        });
      },
      exchange: (asked) => {
        const request = { header, ...writeExchange(asked) };
        return call(
          member,
          Service.exchange,
          request,
          asked.reserve ? CALL_MS.reserve : CALL_MS.exchange,
          (response) => {
            const answer = readExchanged(response);
            requireId(member, answer.standing.acceptor);
            return answer;
          },
        );
      },
      ballot: ({ configuration, memberList }, ballot, successor) => {
        const request = {
          header,
          configuration: bytesOf(configuration, INCARNATION_BYTES, 'configuration'),
          memberList,
          ballot: writeBallot(ballot),
          ...writeSuccessor(successor),
        };
        return call(member, Service.ballot, request, CALL_MS.ballot, readRegister);
      },
      list: (asked) => call(member, Service.list, { header, ...asked }, CALL_MS.handOver, (r) => readListed(r, asked)),
      handOver: (number, logs) =>
        call(member, Service.handOver, { header, number, logs: [...logs] }, CALL_MS.handOver, readHandedOver),
    };
  }

  /** Closes idle connections. Call it periodically. */
  closeUnused(): void {
    const now = this.#host.clock.now();
    for (const [key, { member, usedAt }] of this.#members) {
      const isUnconnected = !member.connection.isUp && member.connection.unaryCalls === 0;
      if (now - usedAt < (isUnconnected ? UNCONNECTED_MS : UNUSED_MS)) continue;
      member.close();
      this.#members.delete(key);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { member } of this.#members.values()) member.close();
  }
}

async function call<Req, Res, T>(
  member: Member,
  method: Method<Req, Res>,
  request: Req,
  timeoutMs: number,
  read: (response: Res) => T,
): Promise<T> {
  try {
    const answer = read(await member.connection.unary(method, request, { timeoutMs }));
    member.recordMessage();
    return answer;
  } catch (error) {
    member.reconnectAfterFailure(error);
    throw error;
  }
}

function requireId(member: Member, id: number): void {
  if (id !== member.id) throw member.wrongAddress({ role: 'acceptor', id });
}
