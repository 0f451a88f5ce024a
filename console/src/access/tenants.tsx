import type { VNode } from "preact";
import { call } from "../api/http";
import { useLoad } from "../api/load";
import type { Tenant } from "../api/types";
import { GroupList } from "../groups/list";
import { t } from "../i18n";
import { href, listHref, navigate } from "../router";
import { Action, Badge, Card, type Column, Empty, Facts, Input, Listing, Loaded, Page, Table } from "../ui";
import { EditQuotas, quotaKinds, Usage } from "./quotas";

const QUOTAS_IN_LIST = 3;

function TenantState({ tenant }: { tenant: Tenant }): VNode {
  return (
    <span class="row">
      {tenant.paused ? <Badge tone="warning">{t("Paused")}</Badge> : <Badge tone="good">{t("Active")}</Badge>}
      {tenant.sharesPlugins && <Badge>{t("Shares plugins")}</Badge>}
    </span>
  );
}

export function TenantsScreen(): VNode {
  const create = (
    <Action
      label={t("Create tenant")}
      kind="primary"
      method="Access/CreateTenant"
      command={(values) => ["tenant", "create", values.text("name")]}
      run={(values) => call("Access/CreateTenant", { name: values.text("name") })}
    >
      <Input name="name" label={t("Name")} placeholder="acme" required />
    </Action>
  );
  return (
    <Page
      title={t("Tenants")}
      description={t("Each tenant has its own groups, plugins, tokens and quotas.")}
      actions={create}
    >
      <Listing
        method="Monitor/Tenants"
        empty={
          <Empty icon="tenants" title={t("No tenants yet")}>
            {t("Create a tenant for each team.")}
          </Empty>
        }
      >
        {({ tenants }) => (
          <Table
            rows={tenants}
            id={({ name }) => name}
            columns={[
              [t("Name"), ({ name = "" }) => <a href={href(["tenants", name])}>{name}</a>],
              [t("Status"), (tenant) => <TenantState tenant={tenant} />],
              ...quotaKinds()
                .slice(0, QUOTAS_IN_LIST)
                .map((kind): Column<Tenant> => [kind.label, (tenant) => <Usage tenant={tenant} kind={kind} />]),
            ]}
          />
        )}
      </Listing>
    </Page>
  );
}

export function TenantScreen({ name }: { name: string }): VNode {
  const load = useLoad((signal) => call("Monitor/Tenants", { tenant: name }, signal), [name]);
  const tenant = load.data?.tenants?.[0];
  const actions = tenant && (
    <>
      <Action
        key={tenant.paused}
        label={tenant.paused ? t("Resume") : t("Pause")}
        method="Access/ChangeTenant"
        command={() => ["tenant", tenant.paused ? "resume" : "pause", name]}
        run={() => call("Access/ChangeTenant", { name, paused: !tenant.paused })}
      >
        <p>{t("A paused tenant's groups refuse commands and queries.")}</p>
      </Action>
      <Action
        label={t("Delete")}
        kind="danger"
        method="Access/DeleteTenant"
        disabled={!!tenant.groups && t("Delete its groups first.")}
        confirm={name}
        command={() => ["tenant", "delete", name]}
        run={() => call("Access/DeleteTenant", { name }).then(() => navigate(listHref(["tenants"])))}
      >
        <p>{t("The tenant's plugins and tokens are deleted too, and its deleted groups are purged.")}</p>
      </Action>
    </>
  );
  return (
    <Page
      title={name}
      parent={{ label: t("Tenants"), href: listHref(["tenants"]) }}
      description={tenant && <TenantState tenant={tenant} />}
      actions={actions}
    >
      <Card title={t("Usage and quotas")} actions={tenant && <EditQuotas tenant={tenant} />}>
        <Loaded load={load}>
          {() =>
            tenant ? (
              <Facts facts={quotaKinds().map((kind) => [kind.label, <Usage tenant={tenant} kind={kind} />])} />
            ) : (
              <Empty title={t("Not found")}>{t("The tenant may have been deleted.")}</Empty>
            )
          }
        </Loaded>
      </Card>
      <GroupList title={t("Groups")} filters={{ tenant: name }} />
    </Page>
  );
}
