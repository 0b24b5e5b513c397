import { useRef } from "react";
import useSWR from "swr";
import { api } from "../relay/http";

const pollMs = 2000;
const maxSamples = 150;

export interface Replica {
  id: string;
  service: string;
  host: string;
  version: string;
  state: "starting" | "ready" | "draining" | "unresponsive";
  start_time: string;
  time: string;
  dependencies: { name: string; error: string }[];
  stats: { processed?: number; connections?: number };
  /** Items processed per second since the previous sample. It is computed in the browser. */
  rate?: number;
}

export interface Sample {
  /** In Unix seconds. */
  time: number;
  replicas: Replica[];
  consumers: { name: string; lag_seconds: number; dead_letters: number }[];
}

export const secondsBetween = (from: string, to: string) => (Date.parse(to) - Date.parse(from)) / 1000;

function withRate(replica: Replica, previous?: Sample): Replica {
  const before = previous?.replicas.find(
    ({ id, service }) => id === replica.id && service === replica.service,
  );
  if (before?.stats.processed === undefined || replica.stats.processed === undefined) return replica;
  return {
    ...replica,
    rate: (replica.stats.processed - before.stats.processed) / secondsBetween(before.time, replica.time) || 0,
  };
}

/** Polls the cluster's status and returns the recent samples, oldest first. */
export function useStatusHistory() {
  const samples = useRef<Sample[]>([]);
  const poll = async () => {
    // The API leaves the form of this response to status.proto.
    const status = (await api("GET /operator/status")) as Omit<Sample, "time">;
    const replicas = status.replicas.map((replica) => withRate(replica, samples.current.at(-1)));
    samples.current = [...samples.current, { ...status, replicas, time: Date.now() / 1000 }].slice(
      -maxSamples,
    );
    return samples.current;
  };
  return useSWR("status history", poll, { refreshInterval: pollMs });
}
