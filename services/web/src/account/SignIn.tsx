import { Anchor, Button, Checkbox, Divider, Stack, Text, TextInput } from "@mantine/core";
import { KeyRound, Puzzle, QrCode } from "lucide-react";
import { generateSecretKey } from "nostr-tools/pure";
import { bytesToHex } from "nostr-tools/utils";
import { type ReactNode, useState } from "react";
import { t, tRich } from "../i18n";
import { openPairing } from "../pairing";
import { isTransient } from "../relay/http";
import { parseCredentials, signIn } from "../relay/session";
import { type Community, useCommunityName, useIsUnnamed } from "../state/community";
import { ActionButton, Form, openForm, wrappingButton } from "../ui/actions";
import { isInstalled } from "../ui/device";
import { Welcome } from "../ui/layout";
import { Async } from "../ui/states";
import { CompanyButton } from "./CompanyButton";
import { useSignInInfo } from "./company";
import { KeyBackup } from "./KeyBackup";
import { LostKeyButton } from "./LostKey";

/** The sign-in screen. community is null on an operator host, where new keys are useless. */
export function SignIn({ community }: { community: Community | null }) {
  const [name, setName] = useState<string>();
  if (!community) {
    return (
      <Welcome title={t("Apiary operator")} subtitle={t("Sign in with one of this relay's operator keys.")}>
        <Signers />
      </Welcome>
    );
  }
  return name === undefined ? (
    <SignInChoices community={community} onCreate={setName} />
  ) : (
    <NewKey name={name} />
  );
}

interface NewAccountProps {
  /** Set for an invite. It is the part of the form in which a newcomer accepts the join policy. */
  terms?: ReactNode;
  onCreate(name: string): void;
}

/** Offers a new account first, then the ways back into an existing one, and then Nostr's signers. */
export function SignInChoices({
  community,
  terms,
  onCreate,
  children,
}: NewAccountProps & { community: Community; children?: ReactNode }) {
  const name = useCommunityName();
  const unnamed = useIsUnnamed();
  const [usesNostr, setUsesNostr] = useState(false);
  const greeting = terms
    ? t("You're invited to {community}", { community: name })
    : t("Welcome to {community}", { community: name });
  return (
    <Welcome
      title={unnamed ? t("Welcome to Apiary") : greeting}
      subtitle={community.description || t("A workspace for your team and its agents.")}
    >
      <NewAccount terms={terms} onCreate={onCreate} />
      <Divider label={t("or sign in")} />
      <Stack gap="xs">
        <Button variant="default" leftSection={<KeyRound />} onClick={openCredentials}>
          {t("Use your saved key")}
        </Button>
        <Button variant="default" leftSection={<QrCode />} onClick={() => openPairing()}>
          {t("Use another device")}
        </Button>
        <LostKeyButton />
      </Stack>
      <Anchor component="button" size="sm" aria-expanded={usesNostr} onClick={() => setUsesNostr(!usesNostr)}>
        {t("I already use Nostr")}
      </Anchor>
      {usesNostr && <Signers />}
      {children}
    </Welcome>
  );
}

interface NewKeyProps {
  name: string;
  /** Set if the key is to replace a lost one. */
  recovering?: boolean;
  /** The screen stays busy until it resolves. */
  onSignIn?(): Promise<unknown>;
}

/** Creates a key, offers a backup and signs in. */
export function NewKey({ name, recovering, onSignIn }: NewKeyProps) {
  const [secret] = useState(() => bytesToHex(generateSecretKey()));
  const enter = (backedUp: boolean) =>
    signIn({ type: "key", secret }, { name, backedUp, recovering }).then(onSignIn);
  return (
    <Welcome
      title={recovering ? t("Back up your new key") : t("Back up your key")}
      subtitle={t("It takes the place of a password.")}
    >
      <Form submit={t("Continue")} onSubmit={() => enter(true)}>
        <KeyBackup secret={secret} name={name} />
        <Checkbox required label={t("I have saved my key")} />
      </Form>
      <ActionButton size="sm" action={() => enter(false)} {...wrappingButton}>
        {t("Do this later, from the account menu")}
      </ActionButton>
    </Welcome>
  );
}

/** Offers company sign-in if it provides a key, and a new key unless that would be of no use. */
function NewAccount({ terms, onCreate }: NewAccountProps) {
  const info = useSignInInfo();
  const { data, error } = info;
  // A key would be a second account for someone who uses company sign-in.
  if (!data && isTransient(error)) return <Async result={info}>{() => null}</Async>;
  const escrow = data?.escrow;
  const offersKey = !escrow || !data.required;
  // Someone who has installed the app almost always has an account. Safari gives the app separate storage.
  const isReturning = !escrow && isInstalled();
  return (
    <>
      {escrow && <CompanyButton link={false} />}
      {escrow && offersKey && <Divider label={terms ? t("or accept without one") : t("or")} />}
      {isReturning && <SignInAgain />}
      {offersKey && (
        <Form
          submit={terms ? t("Accept invite") : t("Create account")}
          button={escrow || isReturning ? { variant: "default" } : {}}
          onSubmit={(field) => onCreate(field("name"))}
        >
          <TextInput
            name="name"
            label={t("Your name")}
            autoComplete="name"
            maxLength={80}
            required
            autoFocus={!escrow && !isReturning}
          />
          {terms}
        </Form>
      )}
      {offersKey && (
        <Text size="xs" c="dimmed" ta="center">
          {t(
            "If you have been here before, sign in instead. A new account has none of your channels or messages.",
          )}
        </Text>
      )}
    </>
  );
}

function SignInAgain() {
  return (
    <>
      <Text>
        {tRich(
          "If you already use this workspace in a browser, bring your account along. Choose <b>Back up key</b> in the account menu there, and copy the key.",
          { b: (text) => <b>{text}</b> },
        )}
      </Text>
      <Button leftSection={<KeyRound />} onClick={openCredentials}>
        {t("Sign in with your key")}
      </Button>
      <Divider label={t("or, if you are new")} />
    </>
  );
}

export function openCredentials() {
  openForm({
    title: t("Sign in"),
    body: (
      <TextInput
        name="credentials"
        type="password"
        autoComplete="current-password"
        label={t("Secret key or bunker URL")}
        description={t("A key stays in this browser and is never sent to the relay.")}
        placeholder={t("nsec1… or bunker://…")}
        required
        data-autofocus
      />
    ),
    submit: t("Sign in"),
    onSubmit: (field) => signIn(parseCredentials(field("credentials"))),
  });
}

function Signers() {
  return (
    <Stack gap="xs">
      <ActionButton size="sm" leftSection={<Puzzle />} action={() => signIn({ type: "extension" })}>
        {t("Browser extension")}
      </ActionButton>
      <Button variant="default" leftSection={<KeyRound />} onClick={openCredentials}>
        {t("Key or remote signer")}
      </Button>
    </Stack>
  );
}
