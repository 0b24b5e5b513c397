import { Button, Group, Text } from "@mantine/core";
import { Link } from "wouter";
import { t, tRich } from "../i18n";
import { me, useSession } from "../relay/session";
import { useProfile } from "../state/people";
import { modals } from "../ui/modals";

/** Leads to the ways back into an account. Every screen that could end in a second account has it. */
export function LostKeyButton() {
  return (
    <Button component={Link} to="/recover" variant="default" onClick={() => modals.closeAll()}>
      {t("I lost my key")}
    </Button>
  );
}

/**
 * Asks a user who has another person's name whether that is their own earlier account. Asking before they
 * have joined would let anyone with an invite link test for members' names.
 */
export function NamesakeNotice() {
  const { isNamesake, escrowed } = useSession();
  const { shown } = useProfile(me());
  if (!shown?.borrowed || isNamesake || escrowed) return null;
  return (
    <Group
      component="aside"
      aria-label={t("Same name")}
      justify="center"
      gap="xs"
      p={6}
      bg="var(--highlight)"
    >
      <Text ta="center">
        {tRich("An earlier account is also called {name}. Is this you?", { name: <bdi>{shown.name}</bdi> })}
      </Text>
      <Group gap="xs">
        <Button component={Link} to="/recover" size="compact-sm">
          {t("Yes, get it back")}
        </Button>
        <Button size="compact-sm" variant="default" onClick={() => useSession.setState({ isNamesake: true })}>
          {t("No")}
        </Button>
      </Group>
    </Group>
  );
}
