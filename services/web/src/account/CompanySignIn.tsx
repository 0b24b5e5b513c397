import { Button } from "@mantine/core";
import { Building2 } from "lucide-react";
import { useEffect, useState } from "react";
import { ActionButton } from "../ui/actions";
import { describeError } from "../ui/format";
import { Welcome } from "../ui/layout";
import { Loading } from "../ui/states";
import { startSignIn } from "./company";

export function CompanyButton({ link }: { link: boolean }) {
  return (
    <ActionButton size="sm" variant="filled" leftSection={<Building2 />} action={() => startSignIn(link)}>
      Sign in with your company account
    </ActionButton>
  );
}

/** Shown between the return from the provider and the reload that follows it. */
export function FinishingSignIn({ result }: { result: Promise<void> }) {
  const [error, setError] = useState<unknown>();
  useEffect(() => void result.catch(setError), [result]);
  if (!error) return <Loading />;
  return (
    <Welcome title="You could not be signed in" subtitle={describeError(error)}>
      <Button onClick={() => location.reload()}>Back</Button>
    </Welcome>
  );
}
