//! The tenants' shares of the 20,000 tokens and the 20,000 users.

use cluster::{
    AccessOrder, AccountChange, Cluster, Command, PasswordHash, Principal, Refused, Right, Role,
    Token, User, UserOrder,
};
use machine::WallTime;
use trunk::{Managed, Resource, SelfServiceError, Tenant};

use crate::nodes::Nodes;
use crate::support::{name, pause, virtually};

pub fn tenant(called: &str) -> Resource {
    Resource::Tenant(Box::new(Tenant {
        name: name(called),
        ..Tenant::default()
    }))
}

fn token(tenant: &str, number: u16) -> Token {
    let mut digest = [0; 32];
    digest[..2].copy_from_slice(&number.to_le_bytes());
    let tenant = Some(name(tenant));
    let name = name(&format!("t{number}"));
    Token {
        name,
        digest,
        role: Role::Read,
        tenant,
        made_at: WallTime(1),
        ends_at: None,
    }
}

fn user(tenant: &str, number: u16) -> UserOrder {
    UserOrder::Create(User {
        name: format!("u{number}"),
        password: PasswordHash(String::new()),
        role: Role::Read,
        tenant: Some(name(tenant)),
        made_at: WallTime(1),
    })
}

/// Makes a token and a user.
async fn add(node: &Cluster, tenant: &str, number: u16) -> [Result<(), Refused>; 2] {
    [
        node.grant(token(tenant, number)).await.unwrap(),
        node.order_users(user(tenant, number)).await.unwrap(),
    ]
}

#[test]
fn a_tenant_leaves_a_quarter_of_the_tokens_and_users_unless_it_is_the_only_one() {
    virtually(|| async {
        let nodes = Nodes::found(62, 1).await;
        let node = nodes.node(1);
        pause(2_000).await;
        node.put(vec![tenant("shop"), tenant("cafe")])
            .await
            .unwrap()
            .unwrap();
        let mut commands = Vec::new();
        for number in 1..15_000 {
            let grant = AccessOrder::Grant(token("shop", number));
            commands.push(Command::Access(Box::new(grant)));
            commands.push(Command::User(Box::new(user("shop", number))));
        }
        futures::future::join_all(
            commands
                .into_iter()
                .map(|command| node.proposer().ask(command)),
        )
        .await;
        assert_eq!(add(node, "shop", 15_000).await, [Ok(()), Ok(())]);
        let refused = |what| {
            Err(Refused::ShareUsed {
                tenant: name("shop"),
                held: 15_000,
                what,
            })
        };
        assert_eq!(
            add(node, "shop", 15_001).await,
            [refused("tokens"), refused("users")]
        );
        assert_eq!(add(node, "cafe", 15_002).await, [Ok(()), Ok(())]);

        node.delete(trunk::Kind::Tenant, "cafe".to_owned())
            .await
            .unwrap()
            .unwrap();
        assert_eq!(add(node, "shop", 15_001).await, [Ok(()), Ok(())]);
        let is_known = |number| {
            node.read(|state| {
                state
                    .token_with_secret(&token("shop", number).digest)
                    .is_some()
            })
        };
        assert_eq!([15_001, 15_002].map(is_known), [true, false]);
    });
}

#[test]
fn an_administrators_limit_and_rights_are_checked_when_its_change_is_applied() {
    virtually(|| async {
        let nodes = Nodes::found(63, 3).await;
        let node = nodes.node(1);
        pause(2_000).await;
        let mut shop = Tenant {
            name: name("shop"),
            ..Tenant::default()
        };
        shop.self_service.tokens = 2;
        node.put(vec![Resource::Tenant(Box::new(shop)), tenant("cafe")])
            .await
            .unwrap()
            .unwrap();
        let admin = Token {
            role: Role::Admin,
            ..token("shop", 8)
        };
        let author = Principal::from(&admin);
        node.grant(admin).await.unwrap().unwrap();
        node.grant(token("cafe", 9)).await.unwrap().unwrap();
        pause(1_000).await;
        let grant = |number: u16| {
            AccountChange::Grant(Token {
                name: name(&format!("shop.{number}")),
                ..token("shop", number)
            })
        };
        let at_once = [(1, 1), (2, 2), (3, 3)].map(|(at, number)| {
            nodes
                .node(at)
                .change_account_by(author.clone(), grant(number))
        });
        let outcomes = futures::future::join_all(at_once).await;
        let refusals: Vec<_> = outcomes
            .into_iter()
            .flatten()
            .filter_map(Result::err)
            .collect();
        let full = Refused::SelfService(SelfServiceError::LimitReached(Managed::Tokens, 2));
        assert_eq!(refusals, [full.clone(), full]);
        for (change, expected) in [
            (
                AccountChange::Withdraw(name("t9")),
                Err(Refused::UnknownToken(name("t9"))),
            ),
            (
                AccountChange::SetRight(author.clone(), Right::PlayRecordings, true),
                Err(Refused::LacksRight),
            ),
            (AccountChange::Withdraw(name("t8")), Ok(())),
            (grant(4), Err(Refused::NotAdministrator)),
        ] {
            assert_eq!(
                node.change_account_by(author.clone(), change).await,
                Some(expected)
            );
        }
    });
}
