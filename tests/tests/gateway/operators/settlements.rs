//! Files in the shapes of six providers settle real held keys. The service's ledger has each order once.
//!
//! The lines are made up. Each shape says where its columns are from, and leaves out most that do not matter.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{Act, check_status, pay, play};
use latchkey_tests::stage::Setup;

use super::decisions::{Operator, run};

/// In lines, `$ORDER` is the order, `$DATE` is `2026-03-01`, `$US_DATE` is `03/01/2026`, and `$TIME`
/// is `14:30:00`, all in UTC.
struct Shape {
    header: &'static str,
    /// The lines of a payment, of a failed attempt, and of a payment's refund, each with its fees.
    paid: &'static str,
    failed: &'static str,
    refund: &'static str,
    /// The flags of `keys settle`, with `|` between them.
    flags: &'static str,
}

/// The Dashboard's export of payments. It has failed payments too, and a refund changes the payment's
/// own line: <https://support.stripe.com/questions/exporting-a-report-of-all-transactions>. The header is
/// the one that public importers read.
const STRIPE: Shape = Shape {
    header: "id,Created date (UTC),Amount,Amount Refunded,Currency,Captured,Fee,Payment Source Type,\
             Status,order (metadata)",
    paid: "ch_$ORDER,$DATE $TIME,12.50,0.00,eur,true,0.43,card,Paid,$ORDER",
    failed: "ch_f$ORDER,$DATE $TIME,12.50,0.00,eur,false,0.00,card,Failed,$ORDER",
    refund: "ch_$ORDER,$DATE $TIME,12.50,12.50,eur,true,0.43,card,Refunded,$ORDER",
    flags: "--label|{order (metadata)}|--paid|Paid|--paid|Refunded|--unpaid|Failed",
};

/// The payment accounting report, which has a line for each step of a payment:
/// <https://docs.adyen.com/reporting/invoice-reconciliation/payment-accounting-report>. Its statuses:
/// <https://docs.adyen.com/reporting/reports-and-the-payments-lifecycle>.
const ADYEN: Shape = Shape {
    header: "Company Account,Merchant Account,Psp Reference,Merchant Reference,Payment Method,\
             Booking Date,TimeZone,Main Currency,Main Amount,Record Type",
    paid: "Acme,Shop,P$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,12.50,Received\n\
           Acme,Shop,P$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,12.50,Authorised\n\
           Acme,Shop,P$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,12.50,SentForSettle\n\
           Acme,Shop,P$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,12.07,Settled",
    failed: "Acme,Shop,F$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,12.50,Received\n\
             Acme,Shop,F$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,12.50,Refused\n\
             Acme,Shop,F$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,-0.10,Fee",
    refund: "Acme,Shop,P$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,12.50,SentForRefund\n\
             Acme,Shop,P$ORDER,$ORDER,visa,$DATE $TIME,UTC,EUR,-12.50,Refunded",
    flags: "--label|{Merchant Reference}|--column|Record Type|--paid|Authorised|--paid|SentForSettle|\
            --paid|Settled|--unpaid|Refused|--unpaid|Cancelled|--unpaid|Expired|\
            --ignore|Received",
};

/// The activity download: <https://developer.paypal.com/api/nvp-soap/paypal-payments-standard/admin/download-history>.
/// A refund has its own id, and the status `Completed` too.
const PAYPAL: Shape = Shape {
    header: "Date,Time,TimeZone,Name,Type,Status,Currency,Gross,Fee,Net,Transaction ID,\
             Reference Txn ID,Invoice Number",
    paid: "$US_DATE,$TIME,GMT,\"Meyer, Jan\",Express Checkout Payment,Completed,EUR,12.50,-0.66,11.84,P$ORDER,,$ORDER",
    failed: "$US_DATE,$TIME,GMT,\"Meyer, Jan\",Express Checkout Payment,Denied,EUR,12.50,0.00,12.50,F$ORDER,,$ORDER",
    refund: "$US_DATE,$TIME,GMT,\"Meyer, Jan\",Payment Refund,Completed,EUR,-12.50,0.31,-12.19,R$ORDER,P$ORDER,$ORDER",
    flags: "--label|{Invoice Number}|--paid|Completed|--unpaid|Denied",
};

/// The download of a transaction search, with the header that public importers read. A refund is a
/// `credit` with a positive amount and the statuses of a sale. The types and statuses are the API's:
/// <https://developer.paypal.com/braintree/docs/reference/response/transaction/python>. We found no page
/// that lists the download's columns, or shows how it spells the statuses.
const BRAINTREE: Shape = Shape {
    header: "Transaction ID,Subscription ID,Transaction Type,Transaction Status,Escrow Status,\
             Created Datetime,Created Timezone,Settlement Date,Amount Authorized,Service Fee,Order ID",
    paid: "p$ORDER,,sale,settled,,$US_DATE $TIME,UTC,$US_DATE,12.50,0.30,$ORDER",
    failed: "f$ORDER,,sale,processor_declined,,$US_DATE $TIME,UTC,,12.50,,$ORDER",
    refund: "d$ORDER,,credit,processor_declined,,$US_DATE $TIME,UTC,,12.50,,$ORDER\n\
             r$ORDER,,credit,settled,,$US_DATE $TIME,UTC,$US_DATE,12.50,,$ORDER",
    flags: "--label|{Order ID}|--only|Transaction Type=sale|--paid|settled|--unpaid|processor_declined",
};

/// The export of transactions, with the header that public importers read. Mollie recommends the
/// description for the order: <https://help.mollie.com/hc/en-us/articles/7646937292562-How-do-I-match-my-sales-invoices-to-my-exports->.
/// Times have no zone.
const MOLLIE: Shape = Shape {
    header: "Date,\"Payment method\",Currency,Amount,Status,ID,Description,\"Consumer name\",\
             \"Settlement currency\",\"Settlement amount\",\"Amount refunded\"",
    paid: "\"$DATE $TIME\",ideal,EUR,12.50,paidout,tr_$ORDER,\"Order $ORDER\",Jan,EUR,12.50,0.00\n\
           \"$DATE $TIME\",,EUR,-0.29,,,\"Withheld fees\",,EUR,-0.29,",
    failed: "\"$DATE $TIME\",creditcard,EUR,12.50,failed,tr_f$ORDER,\"Order $ORDER\",Jan,,,",
    refund: "\"$DATE $TIME\",refund,EUR,-12.50,refunded,re_$ORDER,\"Order $ORDER\",Jan,EUR,-12.50,",
    flags: "--label|{Description}|--contains|--paid|paidout|--unpaid|failed",
};

/// The Dashboard's export of transactions, with the header that public importers read. Amounts have a
/// currency sign. `Failed` is made up: Square lists declined and canceled payments in a separate report,
/// <https://squareup.com/help/us/en/article/5391-transaction-status-report>.
const SQUARE: Shape = Shape {
    header: "Date,Time,Time Zone,Gross Sales,Partial Refunds,Total Collected,Fees,Net Total,\
             Transaction ID,Payment ID,Event Type,Transaction Status,Order Reference ID",
    paid: "$DATE,$TIME,UTC,$12.50,$0.00,$12.50,-$0.66,$11.84,t$ORDER,p$ORDER,Payment,Complete,$ORDER",
    failed: "$DATE,$TIME,UTC,$12.50,$0.00,$0.00,$0.00,$0.00,f$ORDER,,Payment,Failed,$ORDER",
    refund: "$DATE,$TIME,UTC,-$12.50,$0.00,-$12.50,$0.00,-$12.50,r$ORDER,p$ORDER,Refund,Complete,$ORDER",
    flags: "--label|{Order Reference ID}|--paid|Complete|--unpaid|Failed|\
            --body|{\"amount\": {Total Collected}}",
};

/// An order, and what its provider has seen.
struct Order {
    name: &'static str,
    has_failed: bool,
    is_paid: bool,
    is_refunded: bool,
}

const ORDERS: [Order; 4] = [
    Order { name: "D1", has_failed: false, is_paid: true, is_refunded: false },
    Order { name: "D2", has_failed: true, is_paid: true, is_refunded: false },
    Order { name: "D3", has_failed: false, is_paid: true, is_refunded: true },
    Order { name: "D4", has_failed: true, is_paid: false, is_refunded: false },
];

impl Order {
    /// Its first attempt leaves its key held. Any further attempt would pay.
    fn request(&self) -> Request {
        let behaviour = if self.is_paid { "commit-then-close" } else { "flaky?status=500&times=1" };
        pay(&format!("/payments/{behaviour}"), self.name)
    }
}

fn with_labels(setup: &mut Setup) -> anyhow::Result<()> {
    for rule in setup.filter["rules"].as_array_mut().context("no rules")? {
        rule["label"] = "reference".into();
    }
    Ok(())
}

fn export(shape: &Shape) -> anyhow::Result<String> {
    let mut file = format!("{}\n", shape.header);
    for order in ORDERS {
        let lines = [
            order.has_failed.then_some(shape.failed),
            order.is_paid.then_some(shape.paid),
            order.is_refunded.then_some(shape.refund),
        ];
        for line in lines.into_iter().flatten() {
            file += &(line.replace("$ORDER", order.name) + "\n");
        }
    }
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let now = jiff::Timestamp::from_second(seconds.cast_signed())?;
    for (name, format) in [("$DATE", "%F"), ("$US_DATE", "%m/%d/%Y"), ("$TIME", "%T")] {
        file = file.replace(name, &now.strftime(format).to_string());
    }
    Ok(file)
}

async fn settle_and_retry(act: &Act<'_>, shape: &Shape) -> anyhow::Result<()> {
    for order in ORDERS {
        let response = act.send(&order.request()).await?;
        ensure!(response.status >= 500, "{} has a result: {}", order.name, response.status);
    }
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("export.csv");
    let operator = Operator::new(act)?;
    latchkey_tests::wait::until("all keys are held", async || {
        let held = operator.get(act, "/keys?state=held").await?;
        Ok((held["total"] == ORDERS.len()).then_some(()))
    })
    .await?;
    std::fs::write(&path, export(shape)?)?;

    let mut arguments = vec!["keys", "settle", path.to_str().context("not UTF-8")?];
    arguments.extend(shape.flags.split('|'));
    if !arguments.contains(&"--body") {
        arguments.extend(["--body", r#"{"amount": 12.50}"#]);
    }
    arguments.extend(["--exported-at", "now", "--reason", "the export", "--yes"]);
    let (code, output) = run(act, &operator.token, &arguments)?;
    ensure!(code == Some(0) && output.contains("3 resolved. 1 released."), "{code:?}: {output}");

    for order in ORDERS {
        let retry = act.send(&order.request()).await?;
        check_status(&retry, 201)?;
        let is_recorded = retry.body == r#"{"amount": 12.50}"#;
        ensure!(is_recorded == order.is_paid, "{}: {:?}", order.name, retry.body);
        let executions = act.stage.executions(order.name).await?;
        let charges = executions.iter().filter(|execution| execution.paid).count();
        ensure!(charges == 1, "{} was charged {charges} times", order.name);
    }
    Ok(())
}

macro_rules! settles {
    ($($test:ident: $shape:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $test() {
            play(with_labels, async |act| settle_and_retry(act, &$shape).await).await;
        }
    )*};
}

settles! {
    a_stripe_export_leaves_each_order_paid_once: STRIPE,
    an_adyen_report_leaves_each_order_paid_once: ADYEN,
    a_paypal_download_leaves_each_order_paid_once: PAYPAL,
    a_braintree_download_leaves_each_order_paid_once: BRAINTREE,
    a_mollie_export_leaves_each_order_paid_once: MOLLIE,
    a_square_export_leaves_each_order_paid_once: SQUARE,
}
