import { Anchor, Button, Stack, Text } from "@mantine/core";
import { type ReactNode, useState } from "react";
import { t } from "../i18n";
import { relayUrl } from "../relay/http";
import { Form, openDialog } from "../ui/actions";
import { useSignInInfo } from "./company";

interface HandoverProps {
  code: string;
  /** The join policy's fields, and the request that returns its receipt. */
  terms?: { fields: ReactNode; accept(): Promise<string> };
}

function joinLink(code: string, receipt?: string) {
  const relay = relayUrl().replace(/^http/, "ws").replace(/\/$/, "");
  return `buzz://join?${new URLSearchParams({ relay, code, ...(receipt ? { policy_receipt: receipt } : {}) })}`;
}

/** The link takes a second click, because browsers open an app only in direct response to one. */
function Handover({ code, terms }: HandoverProps) {
  const [receipt, setReceipt] = useState<string>();
  if (terms && !receipt) {
    return (
      <Form submit={t("Continue")} onSubmit={() => terms.accept().then(setReceipt)}>
        {terms.fields}
      </Form>
    );
  }
  return (
    <Stack>
      <Text>
        {t(
          "Buzz's phone app joins with a new account. If you already have one here, pair the phone instead.",
        )}
      </Text>
      <Button component="a" href={joinLink(code, receipt)}>
        {t("Open Buzz")}
      </Button>
    </Stack>
  );
}

/** Hands an invite over to Buzz's desktop or phone app. Neither has company sign-in. */
export function OpenInBuzz(props: HandoverProps) {
  if (useSignInInfo().data?.required) return null;
  const title = t("Join in the Buzz app");
  return (
    <Anchor component="button" size="sm" onClick={() => openDialog(title, <Handover {...props} />)}>
      {title}
    </Anchor>
  );
}
