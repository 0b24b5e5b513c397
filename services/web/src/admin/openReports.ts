import { useEffect } from "react";
import useSWR, { mutate } from "swr";
import { Kind } from "../relay/events";
import { get } from "../relay/http";
import { subscribe } from "../relay/socket";

const path = "moderation/reports?status=open&limit=100";

/** Reloads the count, for example after a report was resolved. */
export const refreshOpenReports = () => mutate(path);

/** Returns the number of open reports, up to 100. It requires a community admin. */
export function useOpenReportCount(): number {
  useEffect(() => {
    const close = subscribe({
      filters: [{ kinds: [Kind.Report], limit: 0 }],
      onEvent: refreshOpenReports,
      onStart: refreshOpenReports,
    });
    return () => void close();
  }, []);
  return useSWR(path, get<unknown[]>, { revalidateOnMount: false }).data?.length ?? 0;
}
