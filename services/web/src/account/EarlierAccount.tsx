// The screens of a company sign-in that has met an account with a key of its own.

import { Anchor, Button, Divider, Text } from "@mantine/core";
import { KeyRound, QrCode } from "lucide-react";
import { useEffect, useState } from "react";
import { t } from "../i18n";
import { openPairing } from "../pairing";
import { useSession } from "../relay/session";
import { ActionButton, Form, showError, wrappingButton } from "../ui/actions";
import { Welcome } from "../ui/layout";
import { confirmSignOut } from "./AccountMenu";
import { CompanyButton } from "./CompanyButton";
import { startSignIn } from "./company";
import { openCredentials } from "./SignIn";

interface Props {
  code: "first_sign_in" | "second_account" | "key_self_held";
  /** The refused sign-in was to link this browser's key. */
  link: boolean;
}

export default function EarlierAccount({ code, link }: Props) {
  if (code === "second_account") return <SecondAccount />;
  if (code === "key_self_held") {
    return (
      <Welcome
        title={t("Bring your key to this device")}
        subtitle={t("Your company account is linked to a key that you hold.")}
      >
        <BringKey />
        <Cancel />
      </Welcome>
    );
  }
  return (
    <Welcome
      title={t("Have you been here before?")}
      subtitle={t(
        "This is the first sign-in with your company account. A new account has no channels or messages.",
      )}
    >
      <ActionButton size="sm" variant="filled" action={() => startSignIn(link, {})} {...wrappingButton}>
        {t("No, I am new here")}
      </ActionButton>
      <Divider label={t("or bring the key that you use here")} />
      <BringKey />
      <Cancel />
    </Welcome>
  );
}

function Cancel() {
  return (
    <Anchor component="button" size="sm" onClick={() => location.reload()}>
      {t("Cancel")}
    </Anchor>
  );
}

function recover() {
  location.hash = "#/recover";
  location.reload();
}

/** Signs in with the user's own key, and then links it. */
function BringKey() {
  const pubkey = useSession((session) => session.pubkey);
  const [before] = useState(pubkey);
  const hasArrived = pubkey !== before;
  useEffect(() => {
    if (hasArrived) startSignIn(true).catch(showError);
  }, [hasArrived]);
  if (hasArrived) return <CompanyButton link />;
  // Another key would replace this browser's, which may be the only copy.
  if (pubkey) {
    return (
      <>
        <Text>
          {t("This browser is signed in to another account. Sign out, and then sign in with your key.")}
        </Text>
        <Button variant="default" onClick={confirmSignOut}>
          {t("Sign out")}
        </Button>
      </>
    );
  }
  return (
    <>
      <Button variant="default" leftSection={<KeyRound />} onClick={openCredentials}>
        {t("Use your saved key")}
      </Button>
      <Button variant="default" leftSection={<QrCode />} onClick={() => openPairing()}>
        {t("Use another device")}
      </Button>
      <Button variant="default" onClick={recover}>
        {t("I lost my key")}
      </Button>
    </>
  );
}

function SecondAccount() {
  return (
    <Welcome
      title={t("You have two accounts here")}
      subtitle={t("Your company account belongs to another key than the one in this browser.")}
    >
      <Form
        irreversible
        submit={t("Move my company account to this key")}
        button={wrappingButton}
        onSubmit={() => startSignIn(true, { move: true })}
      >
        <Text>
          {t("The other account is signed out everywhere. Your other devices then need a copy of this key.")}
        </Text>
        <Text>
          {t(
            "If the relay keeps the other key for you, its channels, conversations, agents, webhooks and workflows move to this key. Otherwise, they stay with it. Nothing is deleted.",
          )}
        </Text>
      </Form>
      <Cancel />
    </Welcome>
  );
}
