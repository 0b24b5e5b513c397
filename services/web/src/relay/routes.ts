// Looks up an operation's types in the generated schema by its route, such as "GET /api/groups/{handle}".

import type { Event } from "./events";
import type { paths } from "./schema";

type Method = "get" | "post" | "put" | "patch" | "delete";

export type Route = {
  [P in keyof paths]: { [M in Method]: paths[P][M] extends object ? `${Uppercase<M>} ${P}` : never }[Method];
}[keyof paths];

type Operation<R> = R extends `${infer M} ${infer P extends keyof paths}`
  ? paths[P][Lowercase<M> & Method]
  : never;

type Body<O> = O extends { requestBody: { content: infer C } } ? { body: C[keyof C] } : { body?: never };

export interface Options {
  /** Signs the request (NIP-98) in place of the user's session. With null, the request is anonymous. */
  signer?: ((kind: number, tags: string[][]) => Promise<Event>) | null;
}

/** The parameters of a route, in path and query, and its body. */
type Input<R> = (Operation<R> extends { parameters: infer P } ? P : never) & Body<Operation<R>> & Options;

/** The input is optional if all of its fields are. */
export type Arguments<R> = Options extends Input<R> ? [input?: Input<R>] : [input: Input<R>];

export type Output<R> =
  Operation<R> extends { responses: { 200: { content: infer C } } } ? C[keyof C] : never;

type Names<P> = P extends `${string}{${infer Name}}${infer Rest}` ? Name | Names<Rest> : never;

/** The values of a path's wildcards, if it has any. */
export type Wildcards<P> = [Names<P>] extends [never] ? [] : [Record<Names<P>, string>];
