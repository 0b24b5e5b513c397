// An invite takes at most two screens. A newcomer accepts it and then backs up their new key. Someone with
// an account signs in, if necessary, and then accepts it.

import { Anchor, Button, Checkbox, Divider, ScrollArea, Text } from "@mantine/core";
import { type PropsWithChildren, useState } from "react";
import useSWRImmutable from "swr/immutable";
import { Link } from "wouter";
import { navigate } from "wouter/use-hash-location";
import { t } from "../i18n";
import { codeOf } from "../relay/errors";
import { api, relayUrl } from "../relay/http";
import type { JoinPolicy } from "../relay/schema";
import { useSession } from "../relay/session";
import { type Community, useCommunityName, useIsUnnamed } from "../state/community";
import { Form, showWarning } from "../ui/actions";
import { describeError } from "../ui/format";
import { Heading, Welcome } from "../ui/layout";
import { Markdown } from "../ui/Markdown";
import { Async, Loading } from "../ui/states";
import { LostKeyButton } from "./LostKey";
import { OpenInBuzz } from "./OpenInBuzz";
import { NewKey, SignInChoices } from "./SignIn";

async function acceptPolicy(code: string, policy: JoinPolicy): Promise<string> {
  const { receipt } = await api("POST /api/invites/accept-policy", {
    body: { code, policy_version: policy.version, age_confirmed: policy.age_attestation_required },
    signer: null,
  });
  return receipt;
}

/** If a newcomer turns out to be a member, their earlier claim has worked, and only its response was lost. */
async function join(code: string, policy: JoinPolicy | undefined, isNewcomer: boolean) {
  const receipt = policy && (await acceptPolicy(code, policy));
  const { status, role } = await api("POST /api/invites/claim", { body: { code, policy_receipt: receipt } });
  if (status === "already_member" && role === "guest" && !isNewcomer) {
    showWarning(t("You are already a guest here, so the invite changed nothing. Ask its sender to add you."));
    return navigate("/");
  }
  location.replace(relayUrl()); // also discards any connection that was made as a non-member
}

const refusals = ["invite_invalid", "invite_expired", "invite_exhausted"];

/** Keeps someone whose invite does not work from creating an account for it. */
function IfInviteWorks({ code, children }: PropsWithChildren<{ code: string }>) {
  const { error, isLoading } = useSWRImmutable(
    ["invite", code],
    () => api("POST /api/invites/check", { body: { code }, signer: null }),
    { shouldRetryOnError: false },
  );
  if (isLoading) return <Loading />;
  if (!refusals.includes(codeOf(error) ?? "")) return children; // the claim decides
  return (
    <Welcome title={t("This invite does not work")} subtitle={describeError(error)}>
      <Button component={Link} to="/" variant="default">
        {t("Sign in instead")}
      </Button>
      <LostKeyButton />
    </Welcome>
  );
}

/** The screens of an invite link. */
export function Invite({ code, community }: { code: string; community: Community }) {
  const signedIn = useSession((session) => Boolean(session.pubkey));
  const result = useSWRImmutable("join policy", () => api("GET /api/join-policy", { signer: null }));
  const policy = result.data?.policy;
  /** The name of a newcomer who has accepted. */
  const [name, setName] = useState<string>();
  const [failure, setFailure] = useState<unknown>();
  // The key is stored before the claim, so a failure or a reload continues with the same account.
  if (name !== undefined && !failure)
    return <NewKey name={name} onSignIn={() => join(code, policy, true).catch(setFailure)} />;
  if (signedIn) return <Async result={result}>{() => <Join {...{ code, policy, failure }} />}</Async>;
  return (
    <IfInviteWorks code={code}>
      <Async result={result}>
        {() => (
          <SignInChoices community={community} terms={<Terms policy={policy} />} onCreate={setName}>
            <Handover code={code} policy={policy} />
          </SignInChoices>
        )}
      </Async>
    </IfInviteWorks>
  );
}

/** Claims an invite for the key that is signed in. failure is set if a newcomer's first attempt has failed. */
function Join({ code, policy, failure }: { code: string; policy?: JoinPolicy; failure: unknown }) {
  const name = useCommunityName();
  const unnamed = useIsUnnamed();
  const escrowed = useSession((session) => session.escrowed);
  const [hasRetried, setRetried] = useState(false);
  const accept = () => {
    setRetried(true);
    return join(code, policy, Boolean(failure));
  };
  return (
    <Welcome
      title={unnamed ? t("Join your new workspace") : t("Join {community}", { community: name })}
      subtitle={
        failure
          ? t("You have an account, but have not joined yet.")
          : t("Accept the invite to start chatting.")
      }
    >
      {failure ? (
        <Form submit={t("Try again")} onSubmit={accept}>
          {!hasRetried && (
            <Text role="alert" data-tone="bad">
              {describeError(failure)}
            </Text>
          )}
        </Form>
      ) : (
        <>
          <Form submit={t("Accept invite")} onSubmit={accept}>
            <Terms policy={policy} />
          </Form>
          {!escrowed && (
            <>
              <Divider label={t("Have you been here before?")} />
              <Text c="dimmed" ta="center">
                {t("Accepting with a new key makes a second account, without your channels and messages.")}
              </Text>
              <LostKeyButton />
            </>
          )}
        </>
      )}
      {!failure && <Handover code={code} policy={policy} />}
      <Anchor component={Link} to="/" size="sm" ta="center">
        {t("Not now")}
      </Anchor>
    </Welcome>
  );
}

function Handover({ code, policy }: { code: string; policy?: JoinPolicy }) {
  const terms = policy && { fields: <Terms policy={policy} />, accept: () => acceptPolicy(code, policy) };
  return <OpenInBuzz code={code} terms={terms} />;
}

/** The join policy, with checkboxes without which its form cannot be submitted. */
function Terms({ policy }: { policy?: JoinPolicy }) {
  return (
    <>
      <PolicyText title={t("Terms of use")} text={policy?.terms_markdown} />
      <PolicyText title={t("Privacy policy")} text={policy?.privacy_markdown} />
      {(policy?.terms_markdown || policy?.privacy_markdown) && (
        <Checkbox required label={t("I accept these terms")} />
      )}
      {policy?.age_attestation_required && (
        <Checkbox required label={t("I meet the minimum age requirement")} />
      )}
    </>
  );
}

function PolicyText({ title, text }: { title: string; text?: string }) {
  if (!text) return null;
  return (
    <ScrollArea.Autosize className="card" mah={200} type="auto" viewportProps={{ tabIndex: 0 }}>
      <Heading>{title}</Heading>
      <Markdown text={text} />
    </ScrollArea.Autosize>
  );
}
